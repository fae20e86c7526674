import { join } from "node:path";
import {
  type Delivered,
  endWords,
  type FetchedRun,
  fetchRun,
  listedPaths,
  type RunRef,
} from "@dekuper/client";
import { copyResult, folderSink } from "@dekuper/client/node";
import { DekuperError, type Network, resultTypedData } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { CommandContext } from "../context.ts";
import { formatBytes, plural } from "../output/format.ts";
import { printFields } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import { padEnd, widthOf } from "../output/width.ts";
import { deliverLogs, earlierLogs } from "../running/earlier-logs.ts";
import { keep } from "../running/keeping.ts";
import { claimFolder } from "../running/result-folder.ts";
import type { Session } from "../session.ts";

/** A verified result in a folder. */
export interface SavedResult extends FetchedRun {
  readonly outputPath: string;
  readonly logPath: string;
  /** The folder of the logs from before its moves. */
  readonly earlierLogsPath?: string | undefined;
  /** Address of the copy in a bucket. */
  readonly copiedTo?: string | undefined;
  /** The copy has no log, because everyone can read it there. */
  readonly isLogWithheld?: boolean | undefined;
}

/** Maximum number of files to list on a terminal. */
const LISTED = 20;

/** Returns the default folder for a run's result: `./NAME-1234abcd`. Later runs on a kept machine add their number. */
export function defaultFolder(run: {
  readonly name: string;
  readonly taskId: Hex;
  readonly round?: number | undefined;
}): string {
  const { name, taskId, round } = run;
  const safe = /^[a-z0-9][a-z0-9-]*$/.test(name) ? name : "run";
  return `${safe}-${taskId.slice(2, 10)}${round === undefined ? "" : `-${round}`}`;
}

/**
 * Downloads a run's result into a folder, checks it, copies it to `copyTo`, and records that this machine has it. If the
 * copy fails, the same command tries again.
 */
export async function saveResult(
  context: Pick<CommandContext, "progress" | "signal" | "env">,
  session: Session,
  run: RunRef,
  to: string,
  copyTo?: string,
  publicLog?: boolean,
): Promise<SavedResult> {
  const { market, links, key, runs } = session;
  const { progress, signal, env } = context;
  const sink = await folderSink(to);
  const onProgress = (done: number, total: number) =>
    progress.step("fetching the result", `${formatBytes(done)} of ${formatBytes(total)}`);
  progress.step("fetching the result");
  const own = await runs.load(run.taskId);
  if (own !== undefined) await claimFolder(session, own, sink.folder);
  const fetched = await fetchRun({ market, links, key, run: own ?? run, sink, onProgress, signal });
  const earlierLogsPath = own && (await deliverLogs(await earlierLogs(session, own, signal), sink.folder));
  const name = own?.spec.name ?? "run";
  const copiedTo = copyTo && `${copyTo}/${defaultFolder({ name, taskId: run.taskId, round: fetched.round })}`;
  let isLogWithheld = false;
  if (copiedTo) {
    const onProgress = (done: number, total: number) =>
      progress.step(`copying the result to ${copyTo}`, `${formatBytes(done)} of ${formatBytes(total)}`);
    const copy = { folder: sink.folder, to: copiedTo, publicLog, env, onProgress, signal };
    ({ isLogWithheld } = await copyResult(copy));
  }
  keep(session, run.taskId, {
    folder: sink.folder,
    isSettled: fetched.results.some(({ statement }) => statement.outcome !== "CutOff"), // a cut-off run can resume
    outcome: fetched.statement.outcome,
    keepsUntil: fetched.keepsUntil,
  });
  progress.clear();
  return {
    ...fetched,
    outputPath: join(sink.folder, "output"),
    logPath: join(sink.folder, "log"),
    earlierLogsPath,
    copiedTo,
    isLogWithheld,
  };
}

export function resultJson(result: SavedResult, { deployment }: Network) {
  const { statement, signature, results, outputPath, logPath, copiedTo, files, skipped } = result;
  const problem = leftOutProblem(result);
  return {
    outcome: statement.outcome,
    exitCode: statement.exitCode,
    outputPath,
    logPath,
    ...(result.earlierLogsPath && { earlierLogsPath: result.earlierLogsPath }),
    ...(copiedTo && { copiedTo }),
    ...(result.isLogWithheld && { logWithheld: true }),
    ...(result.ended && { ended: result.ended }),
    files,
    skipped,
    ...(problem && { problem: problem.toJSON() }),
    ...(result.missing.length > 0 && { missing: result.missing }),
    ...(result.unconfirmed && { unconfirmed: result.unconfirmed }),
    ...(result.keepsUntil && { machineKeptUntil: result.keepsUntil }),
    ...(result.round && { round: result.round }),
    statement: resultTypedData(deployment, statement),
    signature,
    ...(results.length > 1 && {
      results: results.map(({ node, statement, signature }) => ({
        ...{ node, outcome: statement.outcome, exitCode: statement.exitCode, signature },
        statement: resultTypedData(deployment, statement),
      })),
    }),
  };
}

export function printResult(out: Terminal, result: SavedResult): void {
  const { statement, results, outputPath, logPath, copiedTo, files, missing } = result;
  const ended = endWords({ result: { statement }, ended: result.ended });
  printFields(out, [
    ["outcome", statement.outcome === "Success" ? out.paint("green", ended) : out.paint("red", ended)],
    ["output", `${out.bold(outputPath)}`],
    ["log", logPath],
    ["earlier", result.earlierLogsPath],
    ["copy", copiedTo],
    ["missing", missing.length > 0 ? `the result of ${plural(missing.length, "provider")}` : undefined],
    [
      "checked",
      `${plural(files.length, "file")} and the log, as the ${results.length === 1 ? "provider" : "providers"} signed them`,
    ],
  ]);
  if (result.unconfirmed !== undefined && result.keepsUntil === undefined)
    out.paragraph("The provider has signed this result, but has not recorded it on the chain.", "yellow");
  if (result.isLogWithheld)
    out.paragraph("The copy is public, so the log stayed here. To copy it too: output.publicLog.", "yellow");
  printFiles(out, result);
}

/** Lists the files of an output, and those that were left out. */
export function printFiles(out: Terminal, { files, skipped }: Delivered): void {
  const width = Math.max(0, ...files.slice(0, LISTED).map(({ path }) => widthOf(path)));
  if (files.length > 0) out.line();
  for (const { path, size } of files.slice(0, LISTED))
    out.line(`  ${padEnd(path, width)}  ${out.dim(formatBytes(size))}`);
  if (files.length > LISTED) out.line(out.dim(`  and ${files.length - LISTED} more`));
  for (const { reason, path } of skipped) out.line(out.paint("yellow", `  left out: ${path} (${reason})`));
  const problem = leftOutProblem({ skipped });
  if (problem === undefined) return;
  out.line();
  out.paragraph(problem.message, "red");
  out.paragraph(problem.hint);
}

/** Returns the error for files that did not fit into `output.maxSize`, if there are any. */
export function leftOutProblem({ skipped }: Pick<Delivered, "skipped">): DekuperError | undefined {
  const paths = skipped.flatMap(({ path, reason }) => (reason === "too-large" ? path : []));
  if (paths.length === 0) return undefined;
  return new DekuperError(
    "RESULT_INCOMPLETE",
    `The result is incomplete: ${listedPaths(paths)} did not fit into output.maxSize.`,
    { details: { field: "output.maxSize", files: paths.length } },
  );
}

/** The exit code of `run`: that of the task's command, or 1 if it succeeded but files were left out. */
export function resultExitCode(result: Pick<FetchedRun, "statement" | "skipped">): number {
  return exitCodeOf(result.statement) || (leftOutProblem(result) === undefined ? 0 : 1);
}

/** The exit code of a command that follows the task. */
export function exitCodeOf({ outcome, exitCode }: FetchedRun["statement"]): number {
  if (outcome === "Success") return 0;
  return exitCode > 0 ? exitCode : 1;
}
