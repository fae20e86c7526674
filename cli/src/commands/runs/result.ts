import { join } from "node:path";
import type { Delivery } from "@dekuper/client";
import { type DownloadSummary, describeSkippedFile, type FetchedRun } from "@dekuper/client/internal/results";
import {
  describeIncidents,
  endKindOf,
  endMessage,
  formatPathList,
  incompleteResultError,
  isSuccess,
} from "@dekuper/client/internal/runs";
import { type Network, resultTypedData } from "@dekuper/protocol";
import { renderForCaller } from "../../output/caller-messages.ts";
import { formatBytes, plural } from "../../output/format.ts";
import { type Field, printFields } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { displayWidth, padEnd } from "../../output/width.ts";
import { displayPath } from "../../runs/find-run.ts";

/** Maximum number of files to list on a terminal. */
const MAX_LISTED_FILES = 20;

export function resultJson(result: Delivery, { deployment }: Network) {
  const { statement, signature, results, outputPath, logPath, copiedTo, files, skipped } = result;
  const problem = problemOf(result);
  return {
    outcome: statement.outcome,
    exitCode: statement.exitCode,
    outputPath,
    logPath,
    ...(result.earlierLogsPath && { earlierLogsPath: result.earlierLogsPath }),
    ...(result.receiptPath && { receiptPath: result.receiptPath }),
    ...(result.receiptProblem && { receiptProblem: result.receiptProblem }),
    ...(copiedTo && { copiedTo }),
    ...(result.isLogWithheld && { logWithheld: true }),
    ...(result.withheldFiles && { withheldFiles: result.withheldFiles }),
    ...(result.incidents && { incidents: result.incidents }),
    ...(result.ended && { ended: result.ended }),
    ...(result.earlier && { earlierSave: { step: result.earlier.step ?? null } }),
    ...(result.snapshot && {
      snapshot: {
        isCut: result.snapshot.isCut,
        ...(result.snapshot.isBeforeNan && { isBeforeNan: true }),
        ...(result.snapshot.isSkipped && { isSkipped: true }),
        step: result.snapshot.step ?? null,
        path: snapshotPathOf(result) ?? null,
      },
    }),
    files,
    ...(result.checkpoint && {
      checkpoint: { ...result.checkpoint, skipped: skippedJson(result.checkpoint) },
    }),
    ...(result.privateFiles && {
      privateFiles: { ...result.privateFiles, path: join(outputPath, "../private") },
    }),
    skipped: skippedJson({ skipped }),
    ...(problem && { problem: problem.toJSON() }),
    ...(result.missing.length > 0 && { missing: result.missing }),
    ...(result.unconfirmed && { unconfirmed: result.unconfirmed }),
    ...(result.keepsUntil && { machineKeptUntil: result.keepsUntil }),
    ...(result.round && { round: result.round }),
    statement: resultTypedData(deployment, statement),
    signature,
    ...(results.length > 1 && {
      results: results.map(({ node, statement, signature }) => ({
        node,
        outcome: statement.outcome,
        exitCode: statement.exitCode,
        signature,
        statement: resultTypedData(deployment, statement),
      })),
    }),
  };
}

const snapshotPathOf = ({ snapshot, outputPath }: Delivery): string | undefined =>
  snapshot?.hasOutput ? join(outputPath, "../snapshot") : undefined;

export const skippedJson = ({ skipped }: Pick<DownloadSummary, "skipped">) =>
  skipped.map((one) => ({ ...one, words: describeSkippedFile(one) }));

export function printSkipped(out: Terminal, { skipped }: Pick<DownloadSummary, "skipped">): void {
  for (const one of skipped) out.warningParagraph(`Left out ${one.path}: ${describeSkippedFile(one)}.`);
}

/** Prints a run's result in full. */
export function printResult(out: Terminal, result: Delivery, id: string): void {
  printFields(out, [["outcome", describeOutcome(out, result)], ...resultFields(out, result, id)]);
  printResultWarnings(out, result);
  printFiles(out, result);
}

/** `words` describes how the run ended, for when the local record knows more than the provider. */
export function describeOutcome(out: Terminal, result: Delivery, words?: string): string {
  const { statement, ended } = result;
  if (statement.outcome === "Success" && !isSuccess(result))
    return out.paint("red", "The command exited with 0, but its result is incomplete.");
  const facts = { result: { statement }, ended };
  const text = renderForCaller(out.caller, (endKindOf(facts) !== "disk-full" && words) || endMessage(facts));
  return out.paint(statement.outcome === "Success" ? "green" : "red", text);
}

export function describeFolder(out: Terminal, result: Delivery): string {
  const { outputPath, files, checkpoint, privateFiles } = result;
  const contents = [
    files.length > 0 && `${plural(files.length, "file")} in output/`,
    checkpoint && `${plural(checkpoint.files.length, "file")} in checkpoint/`,
    privateFiles && `${plural(privateFiles.count, "file")} in private/`,
  ].filter(Boolean);
  return `${out.bold(displayPath(join(outputPath, "..")))} (${contents.join(", ") || "no output files"})`;
}

/** Returns the rows that say where each part of a result is, and how it was checked. */
export function resultFields(out: Terminal, result: Delivery, id: string): Field[] {
  const { results, outputPath, checkpoint, privateFiles, logPath, copiedTo, files, missing } = result;
  const signers = results.length === 1 ? "provider" : "providers";
  const others = [...(checkpoint ? ["checkpoint/"] : []), ...(privateFiles?.count ? ["private/"] : [])];
  const unsigned = `${new Intl.ListFormat("en-GB").format(["the log", ...others])} ${others.length > 0 ? "are" : "is"}`;
  return [
    ["output", out.bold(displayPath(outputPath))],
    ["checkpoint", checkpoint && displayPath(checkpoint.path)],
    ["snapshot", snapshotPathOf(result)],
    ["log", displayPath(logPath)],
    ["receipt", describeReceipt(result)],
    ["earlier", result.earlierLogsPath],
    [
      "previous checkpoint",
      result.earlier && !result.isEarlierPassed ? describeEarlierSave(out, result.earlier, id) : undefined,
    ],
    ["copy", copiedTo],
    ["missing", missing.length > 0 ? `the result of ${plural(missing.length, "provider")}` : undefined],
    [
      "checked",
      files.length === 0
        ? undefined
        : `${plural(files.length, "file")}, as signed by the ${signers}; ${unsigned} not in the receipt`,
    ],
  ];
}

/** Prints what the short ending must not hide of `resultFields` and `printFiles`: all that the folder lacks. */
export function printGaps(out: Terminal, result: Delivery, id: string): void {
  const { receiptPath, receiptProblem, earlier, isEarlierPassed } = result;
  if (receiptProblem)
    out.warningParagraph(
      `${receiptPath ? "The receipt is incomplete" : "There is no receipt"}: ${receiptProblem}`,
    );
  if (earlier && !isEarlierPassed)
    out.noteParagraph(`\`dekuper fetch ${id} --earlier\` gets the checkpoint from before the restart.`);
  printLeftOut(out, result);
}

export function printResultWarnings(out: Terminal, result: Delivery, workers?: number): void {
  const isKept = result.keepsUntil !== undefined;
  for (const text of describeIncidents(result.incidents ?? [], { workers, isKept }))
    out.warningParagraph(text);
  if (result.unconfirmed !== undefined && result.keepsUntil === undefined)
    out.noteParagraph("The provider has signed this result, but has not recorded it on the chain.");
  if (result.snapshot?.isBeforeNan && result.snapshot.hasOutput)
    out.warningParagraph(
      `The output has the NaN in it. The files from before are in ${displayPath(join(result.outputPath, "../snapshot"))}.`,
    );
  else if (result.snapshot?.isCut || result.snapshot?.hasOutput) {
    const { step, isCut } = result.snapshot;
    const at = step === undefined ? "" : `, taken when the log had reached step ${step}`;
    const text = `The output is as the command left it, and --resume takes the last good snapshot${at}.`;
    if (isCut) out.warningParagraph(`A save was cut short. ${text}`);
    else out.noteParagraph(text);
  }
  const leftOut = result.checkpoint?.skipped.map((one) => `${one.path} (${describeSkippedFile(one)})`) ?? [];
  if (leftOut.length > 0) out.warningParagraph(`checkpoint/ lacks ${formatPathList(leftOut)}.`);
  if (result.snapshot?.isSkipped)
    out.noteParagraph("The final checkpoint was skipped. --resume takes the last snapshot before the end.");
  if (result.withheldFiles)
    out.warningParagraph(
      `Not published, because they contain a secret of the run: ${formatPathList(result.withheldFiles)}.`,
    );
  if (result.isLogWithheld)
    out.noteParagraph("The copy is public, so the log was excluded. To copy it too: output.publicLog.");
}

function describeReceipt({ receiptPath, receiptProblem }: Delivery): string | undefined {
  if (receiptPath === undefined) return receiptProblem && `none: ${receiptProblem}`;
  return displayPath(receiptPath) + (receiptProblem ? `\nincomplete: ${receiptProblem}` : "");
}

/** Describes the snapshot from before a restart, which stays at the provider, and how to fetch it. */
export function describeEarlierSave(
  out: Terminal,
  { step }: NonNullable<FetchedRun["earlier"]>,
  run: string,
): string {
  const at = step === undefined ? "" : `, when the log had reached step ${step}`;
  return `from before the restart${at}\n${out.typed(`dekuper fetch ${run} --earlier`)}`;
}

/** Lists the files of an output, and those that were left out. */
export function printFiles(out: Terminal, result: DownloadSummary): void {
  const { files, privateFiles } = result;
  const width = Math.max(0, ...files.slice(0, MAX_LISTED_FILES).map(({ path }) => displayWidth(path)));
  if (files.length > 0) out.line();
  for (const { path, size } of files.slice(0, MAX_LISTED_FILES))
    out.line(`  ${padEnd(path, width)}  ${out.dim(formatBytes(size))}`);
  if (files.length > MAX_LISTED_FILES) out.line(out.dim(`  and ${files.length - MAX_LISTED_FILES} more`));
  if (privateFiles !== undefined) {
    const { count, bytes, largest } = privateFiles;
    const more = count > 1 ? ` and ${plural(count - 1, "more file")}` : "";
    out.line();
    out.paragraph(
      `From the pod's other folders, next to the output: private/${largest}${more} (${formatBytes(bytes)}).`,
    );
  }
  printLeftOut(out, result);
}

function printLeftOut(out: Terminal, result: DownloadSummary): void {
  printSkipped(out, result);
  const problem = problemOf(result);
  if (problem === undefined) return;
  out.line();
  out.paragraph(`${out.paint(["red", "bold"], "error:")} ${problem.message}`);
  out.paragraph(`${out.paint("cyan", "hint:")}  ${problem.hint}`);
}

/** A command that has failed needs no second error, unless files are missing too. */
const problemOf = (result: DownloadSummary & Partial<Pick<Delivery, "statement">>) =>
  incompleteResultError(result.statement?.outcome === "Success" ? result : { lost: result.lost });
