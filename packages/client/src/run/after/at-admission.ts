import { baseNameOf } from "@dekuper/project/files";
import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { PreparedTask } from "../../task/task.ts";
import type { Account } from "../account.ts";
import { warnOfOtherProject } from "../pick-run.ts";
import type { Origin, StoredTask } from "../record.ts";
import { belongsToProject } from "../saved-work.ts";
import { type RunOptions, reportActivity, type Submission } from "../submission.ts";
import { type Chain, openChain, planInheritance } from "./inherit.ts";
import { missedCheckpointWarnings } from "./missed-checkpoint.ts";
import { loadPredecessors, pickPredecessors } from "./predecessor.ts";
import { withInheritedRestrictions } from "./restrictions.ts";

/** Returns submissions whose tasks are pinned to the run or the group that `after` names. The trials of a sweep all follow the same one. */
export function withPredecessors(
  account: Account,
  submissions: readonly Submission[],
  options: RunOptions,
): Submission[] {
  const { signal = new AbortController().signal } = options;
  const chains = new Map<string, Chain>();
  const pinning = submissions.map(
    (submission): Submission => ({
      ...submission,
      load: async (access, salt) => {
        const { origin } = submission;
        const loaded = await submission.load(access, salt);
        const named = options.after ?? loaded.after;
        const resumed =
          options.resume && (salt || !submission.trial)
            ? await findResumedTask(account, loaded, origin, salt)
            : undefined;
        const after = named ?? (salt && resumed?.after);
        if (after === undefined) return loaded;
        requireUsable(after, options);
        // Saved work is a difference from the files that its run inherited, so a newer run of that name must not take their place.
        const pinned = resumed?.after === after ? resumed.spec.inherits : undefined;
        let chain = chains.get(pinned?.run ?? after);
        if (chain === undefined) {
          await reportActivity(options, `looking for the files of ${after}`);
          const last = pinned
            ? await loadPredecessors(account, pinned)
            : pickPredecessors(account, await account.list(), after, loaded, submission);
          for (const run of last.runs.slice(0, 1)) await warnOfOtherProject(options, run, origin);
          chain = await openChain(account, last, signal);
          chains.set(pinned?.run ?? after, chain);
        }
        const { task, warnings, chosen } = await planInheritance(access.key, { ...loaded, after }, chain);
        const names = new Set([...chosen.kept.keys()].map(({ path }) => baseNameOf(path)));
        const mayBeInherited = (path: string) => chain.isPending || names.has(baseNameOf(path));
        const own = loaded.warnings?.filter(({ path }) => path === undefined || !mayBeInherited(path));
        const isResumed = Boolean(options.resume && salt);
        const missed =
          chain.isPending || isResumed ? [] : await missedCheckpointWarnings(task, chain.ancestors, chosen);
        return { ...task, warnings: [...(own ?? []), ...warnings, ...missed] };
      },
    }),
  );
  return pinning.map((submission) => withInheritedRestrictions(account, submission, options));
}

/** Until the saved work is found and `salt` is known, this assumes that it is the newest run's. */
async function findResumedTask(
  account: Account,
  { spec }: PreparedTask,
  origin: Origin,
  salt: Hex | undefined,
): Promise<StoredTask | undefined> {
  const ordered = (await account.records()).filter(({ run }) => run !== undefined);
  return ordered.find((record) =>
    salt ? record.run?.spec.salt === salt : record.name === spec.name && belongsToProject(record, origin),
  )?.task;
}

function requireUsable(after: unknown, { managed }: RunOptions): void {
  if (typeof after !== "string" || after === "")
    throw new DekuperError("USAGE", `after: got ${JSON.stringify(after)}, expected the name or id of a run.`);
  if (managed)
    throw new DekuperError(
      "USAGE",
      "A managed run cannot start after another, because its controller cannot reach that run's files.",
      {
        hint: msg`${onCommandLine("Leave out --managed", "Run it unmanaged")} and keep this machine on, or copy the files from the result folder into the project.`,
      },
    );
}
