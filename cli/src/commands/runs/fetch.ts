import { join } from "node:path";
import type { Delivery, RunHandle, RunOverview } from "@dekuper/client";
import { fetchEarlier } from "@dekuper/client";
import {
  describeSparedFiles,
  fetchCheckpoint,
  fetchFilesAfterSnapshot,
  lacksResult,
  type ResultSink,
} from "@dekuper/client/internal/results";
import {
  describeEnd,
  formatPathList,
  incompleteResultError,
  resultExitCode,
} from "@dekuper/client/internal/runs";
import { folderSink } from "@dekuper/client/node";
import { resultName } from "@dekuper/client/node/internal/storage";
import { DekuperError, type Digest, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import type { Session } from "../../context/session.ts";
import { formatBytes, plural } from "../../output/format.ts";
import { printFields } from "../../output/table.ts";
import { orGroup } from "../../runs/find-group.ts";
import { displayPath, findLaunchedRun, runNameOrId, shortRunId } from "../../runs/find-run.ts";
import { memberNameOf } from "../../runs/member-table.ts";
import { Reporter } from "../../runs/reporter.ts";
import { forEachMember, isRunning, requireMembers } from "./each-member.ts";
import { describeOlderCheckpoint, fetchPaths } from "./fetch-paths.ts";
import { printFiles, printResult, printSkipped, resultJson, skippedJson } from "./result.ts";
import { tunedModelOf } from "./tune/result.ts";
import { followUpResultOf } from "./tuned/result.ts";

const fetchRun: Handler<{
  to?: string;
  checkpoint?: boolean;
  previous?: boolean;
  earlier?: boolean;
  newer?: boolean;
}> = async (context, [text = "", ...given], { to, checkpoint, previous = false, earlier, newer }) => {
  if (newer && (earlier || checkpoint || previous))
    throw new DekuperError(
      "USAGE",
      "--newer has the checkpoint too, and excludes --checkpoint, --previous and --earlier.",
    );
  if (earlier && (checkpoint || previous))
    throw new DekuperError(
      "USAGE",
      "--earlier has the checkpoint too, and excludes --checkpoint and --previous.",
    );
  const paths = given.filter(Boolean);
  if (paths.length > 0 && (earlier || newer))
    throw new DekuperError("USAGE", "--earlier and --newer download a whole save, and take no paths.");
  const { run, session } = await findLaunchedRun(context, text);
  if (paths.length > 0) {
    const from = previous ? "previous" : checkpoint ? "newest" : undefined;
    const request = { paths, to, checkpoint: from } as const;
    const fetched = await fetchPaths(context, { run, session }, request);
    return { ...fetched, json: { ...runIdentityJson(run), ...fetched.json } };
  }
  if (earlier || newer) return saveSnapshot(context, session, run, to, newer ? "newer" : "earlier");
  if (checkpoint === true || previous)
    return saveCheckpoint(context, session, run, to, previous).catch((error: unknown) => {
      if (!previous || !isDekuperError(error, "NOT_FOUND")) throw error;
      // A script that saves into its working folder has no previous checkpoint, so try the snapshot from before a restart.
      return saveSnapshot(context, session, run, to, "earlier").catch((other: unknown) =>
        Promise.reject(isDekuperError(other, "NOT_FOUND") ? error : other),
      );
    });
  const handle = await session.dekuper.attach(run, {
    signal: context.signal,
    onEvent: new Reporter(context).show,
  });
  try {
    const result = (await handle.fetch(to)) as Delivery;
    const model = await tunedModelOf(result);
    const followUp = await followUpResultOf(result);
    return {
      json: {
        ...runIdentityJson(run),
        ...resultJson(result, session.market.network),
        ...(model && { model: model.json }),
        ...followUp?.json,
      },
      exitCode: resultExitCode(result),
      print: (out) => {
        printResult(out, result, shortRunId(run));
        model?.print(out);
        followUp?.print(out);
        out.next(`dekuper show ${runNameOrId(run)}`);
      },
    };
  } catch (error) {
    if (!isDekuperError(error) || !lacksResult(run, error)) throw error;
    const answer = await saveLastOutput(
      context,
      run,
      handle,
      to,
      error.code === "WRONG_STATE" ? error.message : describeEnd(undefined),
    );
    if (answer === undefined) throw error;
    return answer;
  }
};

/** `dekuper fetch [RUN] [PATH…]`: downloads a run's result, some of its files, or one of its checkpoints or snapshots. A sweep gets a folder for each trial. */
export const fetch = orGroup(fetchRun, async (context, group, [, ...paths], { to, ...flags }) => {
  const isSave = flags.checkpoint || flags.previous || flags.earlier || flags.newer;
  const isMeant = (run: RunOverview): boolean => run.leases.length > 0 && (isSave || !isRunning(run));
  const runs = requireMembers(group, isMeant, isSave ? "has started" : "has a result yet");
  // A task with roles has its lead's outcome, and a sweep has succeeded once all its trials have.
  const deciding = group.members.map(({ run }) => run).slice(0, group.lead ? 1 : undefined);
  const answer = await forEachMember(context, group, runs, async (run) => {
    const folder = to !== undefined && { to: join(to, memberNameOf(run)) };
    const fetched = await fetchRun(context, [run.id, ...paths], { ...flags, ...folder });
    return isSave || deciding.includes(run) ? fetched : { ...fetched, exitCode: 0 };
  });
  const isUnfinished = !isSave && deciding.some((run) => !runs.includes(run));
  return { ...answer, exitCode: answer.exitCode || Number(isUnfinished) };
});

const runIdentityJson = ({ taskId, id, name, leases }: RunOverview) => ({
  taskId,
  id,
  name,
  node: leases[0]?.node,
});

async function saveCheckpoint(
  context: CommandContext,
  session: Session,
  run: RunOverview,
  to: string | undefined,
  previous: boolean,
): Promise<CommandResult> {
  const { local } = run;
  const isDelivered = local?.download === "done";
  const sink = await folderSink(to ?? `${resultName(run)}${previous ? "-previous" : ""}-checkpoint`);
  const from = { ...session.dekuper.read(run).saveSources(), previous };
  context.progress.step("fetching the checkpoint");
  const fetching = () => fetchCheckpoint({ ...session, ...from, sink, signal: context.signal });
  const fetched = await fetching().catch(async (error: unknown) => {
    const handle = run.controller && (await session.dekuper.attach(run, { signal: context.signal }));
    return (await handle?.inherit()) ? fetching() : Promise.reject(error);
  });
  const { files, unfinished, digests } = fetched;
  warnOfSparedFiles(context, sink);
  // A delivery leaves the last checkpoint here, so its provider need not confirm that.
  const older =
    fetched.older?.last === "unconfirmed" && isDelivered && run.end?.outcome === "Success"
      ? undefined
      : fetched.older;
  if (!previous && older === undefined && local?.download === "failing")
    await completeDelivery(context, session, local.id, digests);
  const path = join(sink.folder, "output");
  const isFinalSkipped = local?.launched?.spec.skipsFinalCheckpoint === true && run.end?.kind === "succeeded";
  return {
    json: {
      path,
      files,
      unfinished,
      skipped: skippedJson(fetched),
      ...(isFinalSkipped && { isFinalSkipped }),
      ...(older && { older }),
    },
    // A lost provider has no last checkpoint, so the copy is all that its run has saved.
    exitCode: older?.last === "deleted" || (older && run.state === "completed" && !isDelivered) ? 1 : 0,
    print: (out) => {
      out.paragraph(`${plural(files.length, "file")} in ${displayPath(path)}`);
      printSkipped(out, fetched);
      if (older !== undefined) out.warningParagraph(describeOlderCheckpoint(older));
      if (isFinalSkipped)
        out.noteParagraph("The task skips its final checkpoint, so this one may be older than the result.");
      if (unfinished === undefined) return;
      out.warningParagraph(`Still being written, so perhaps incomplete: ${formatPathList(unfinished)}.`);
      if (!previous) out.next(`dekuper fetch ${runNameOrId(run)} --previous`);
    },
  };
}

/** The checkpoint is saved either way, so a delivery that fails again is only a warning. */
async function completeDelivery(
  context: CommandContext,
  { dekuper }: Session,
  id: Hex,
  exportedCheckpoints: readonly Digest[],
): Promise<void> {
  const handle = await dekuper.open(id, { signal: context.signal });
  await handle.completeDelivery(exportedCheckpoints).catch((error: unknown) => {
    if (!isDekuperError(error)) throw error;
    context.out.warn(`${error.message} ${error.hint}`);
  });
}

function warnOfSparedFiles({ out, progress }: CommandContext, { spared = [] }: ResultSink): void {
  if (spared.length === 0) return;
  progress.clear();
  out.warn(describeSparedFiles(spared));
}

const SNAPSHOT_DOWNLOADS = {
  earlier: { download: fetchEarlier, json: { isEarlier: true }, when: "before a restart" },
  newer: { download: fetchFilesAfterSnapshot, json: { isNewer: true }, when: "after the last good snapshot" },
} as const;

async function saveSnapshot(
  context: CommandContext,
  session: Session,
  run: RunOverview,
  to: string | undefined,
  pick: keyof typeof SNAPSHOT_DOWNLOADS,
): Promise<CommandResult> {
  const { run: known, checkpoints } = session.dekuper.read(run).saveSources();
  const { download, json, when } = SNAPSHOT_DOWNLOADS[pick];
  const sink = await folderSink(to ?? `${resultName(run)}-${pick}`);
  const doing = `fetching the ${pick} save`;
  context.progress.step(doing);
  const { step, output, checkpoint } = await download({
    ...session,
    run: known,
    checkpoints,
    sink,
    onProgress: (done, total) =>
      context.progress.step(doing, `${formatBytes(done)} of ${formatBytes(total)}`),
    signal: context.signal,
  });
  warnOfSparedFiles(context, sink);
  const [path, checkpointPath] = [join(sink.folder, "output"), join(sink.folder, "checkpoint")];
  const skipped = [...(output?.skipped ?? []), ...(checkpoint?.skipped ?? [])];
  return {
    json: {
      ...json,
      step: step ?? null,
      path,
      files: output?.files ?? [],
      checkpoint: checkpoint ? { path: checkpointPath, files: checkpoint.files } : null,
      skipped: skippedJson({ skipped }),
    },
    print: (out) => {
      printFields(out, [
        ["saved", `${when}${step === undefined ? "" : `, when the log had reached step ${step}`}`],
        ["output", output && `${plural(output.files.length, "file")} in ${path}`],
        ["checkpoint", checkpoint && `${plural(checkpoint.files.length, "file")} in ${checkpointPath}`],
      ]);
      printSkipped(out, { skipped });
    },
  };
}

/**
 * Downloads the last copy of the output of a run that ended without a result. `ended` is the message that explains how the
 * run ended. Returns undefined if no copy exists.
 */
async function saveLastOutput(
  context: CommandContext,
  run: RunOverview,
  handle: RunHandle,
  to: string | undefined,
  ended: string,
): Promise<CommandResult | undefined> {
  context.progress.step("fetching the last copy of the output");
  const copy = await handle.fetchLastOutput(to);
  if (copy === undefined) return undefined;
  const outputPath = join(copy.folder ?? "", "output");
  const [{ files }, skipped] = [copy, skippedJson(copy)];
  const problem = incompleteResultError(copy);
  return {
    json: {
      ...runIdentityJson(run),
      outcome: null,
      exitCode: null,
      isLastCopy: true,
      outputPath,
      files,
      skipped,
      ...(problem && { problem: problem.toJSON() }),
    },
    exitCode: 1,
    print: (out) => {
      printFields(out, [
        ["outcome", out.paint("red", ended)],
        ["output", out.bold(outputPath)],
        [
          "copy",
          `${plural(files.length, "file")} as last copied from the pods. No provider has signed them.`,
        ],
      ]);
      printFiles(out, copy);
      out.next(`dekuper show ${runNameOrId(run)}`);
    },
  };
}
