import type { FoundOffer } from "@dekuper/client/internal/offers";
import type { PreparedTask } from "@dekuper/client/internal/tasks";
import { sharedFolderOf } from "@dekuper/protocol";
import { formatBytes, formatSeconds, formatTime } from "../../output/format.ts";

/** Returns the plan's lines about storage: where each named volume comes from, the shared folders, and what the chosen provider caches or keeps. */
export function projectStorageFields(
  { project, spec }: PreparedTask,
  hired: FoundOffer | undefined,
): [string, string][] {
  const fields: [string, string][] = (project?.named ?? []).map(
    ({ name, newest, missed, lostSaveAt }, at) => {
      const moves =
        newest && hired && newest.node !== hired.node ? "; it moves here from another provider" : "";
      const merged = newest?.merge ? `merged from ${newest.merge.saves} runs, ` : "";
      const state = newest
        ? `${formatBytes((newest.merge ?? newest).bytes)}, ${merged}saved ${formatTime(newest.savedAt)}${moves}`
        : (missed ?? lostSaveAt)
          ? "empty, because its last save is missing"
          : "new and empty";
      return ["volume", `${name} at ${spec.mounts?.[at]}: ${state}`];
    },
  );
  const { sharedFolders = [], sharedPaths } = spec;
  if (sharedPaths !== undefined) {
    const used = sharedFolders.filter((folder) => sharedPaths.some((path) => sharedFolderOf(path, [folder])));
    fields.push(["reads", `${used.join(", ")} on the workstation, read-only`]);
  }
  const { keptBytes = 0, volumeSeconds, provider } = hired ?? {};
  if (project !== undefined && volumeSeconds !== undefined) {
    const what = [
      ...(project.isCached ? ["inputs", "caches"] : []),
      ...(project.named.length > 0 ? ["volumes"] : []),
    ];
    const kept = `${new Intl.ListFormat("en").format(what)} of the project ${project.name}`;
    if (keptBytes > 0)
      fields.push([
        "reuses",
        `${formatBytes(keptBytes)} that ${provider} has cached; only changes are uploaded`,
      ]);
    fields.push(["cached", `${kept}, encrypted, for ${formatSeconds(volumeSeconds)} after their last use`]);
  }
  if (spec.checkpoints !== undefined)
    fields.push(["checkpoints", `go from the provider to ${spec.checkpoints}, encrypted`]);
  if (spec.keep !== undefined)
    fields.push(["keeps", `the machine for ${formatSeconds(spec.keep)} after the end, at the same price`]);
  return fields;
}

/** Returns a warning if a previously used provider does not respond, because it may hold a newer copy of a volume. */
export function unreachableProviderWarning({ project }: PreparedTask): string | undefined {
  const silent = project?.silent ?? [];
  if (silent.length === 0 || project?.named.some(({ missed, lostSaveAt }) => missed ?? lostSaveAt))
    return undefined;
  return `No answer from ${silent.join(", ")}, which you have used before. If a run of another machine has left a volume there, this run lacks that.`;
}
