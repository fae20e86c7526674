/** Downloads some files of a run, for `dekuper fetch RUN PATH…` and for `dekuper cp` after the run has ended. */

import { stat } from "node:fs/promises";
import { basename, dirname, resolve } from "node:path";
import type { RunOverview } from "@dekuper/client";
import {
  fetchSomeFiles,
  type ResultSink,
  type SomeFiles,
  type SomeFilesOptions,
} from "@dekuper/client/internal/results";
import { formatPathList } from "@dekuper/client/internal/runs";
import { keepOutOfProject, plainFolderSink } from "@dekuper/client/node/internal/results";
import { resultName } from "@dekuper/client/node/internal/storage";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import type { Session } from "../../context/session.ts";
import { formatBytes, formatTime, plural } from "../../output/format.ts";
import type { Terminal } from "../../output/terminal.ts";
import { displayPath } from "../../runs/find-run.ts";
import { printFiles, printSkipped, skippedJson } from "./result.ts";

type Checkpoint = SomeFilesOptions["checkpoint"];

interface Source {
  readonly session: Session;
  readonly run: RunOverview;
}

function download(
  { progress, signal }: CommandContext,
  { session, run }: Source,
  sink: ResultSink,
  checkpoint: Checkpoint,
) {
  const doing = "fetching the files";
  progress.step(doing);
  return fetchSomeFiles(session.dekuper.read(run, signal), sink, {
    checkpoint,
    signal,
    onProgress: (done, total) => progress.step(doing, `${formatBytes(done)} of ${formatBytes(total)}`),
  });
}

/** Downloads `paths` into a folder, where each keeps its path. */
export async function fetchPaths(
  context: CommandContext,
  source: Source,
  request: {
    readonly paths: readonly string[];
    readonly to: string | undefined;
    readonly checkpoint: Checkpoint;
  },
): Promise<CommandResult & { readonly json: object }> {
  const { paths, checkpoint, to = `${resultName(source.run)}-files` } = request;
  // A folder that the user names may be meant as the next run's input.
  const fetched = await download(context, source, plainFolderSink(to, { paths }), checkpoint).finally(
    () => request.to ?? keepOutOfProject(to),
  );
  const { files, isSigned, unfinished, older } = fetched;
  return {
    json: { path: resolve(to), files, isSigned, unfinished, older, skipped: skippedJson(fetched) },
    exitCode: exitCodeOf(fetched, checkpoint),
    print: (out) => {
      const checked = isSigned ? ", checked against the provider's signature" : "";
      out.paragraph(`${plural(files.length, "file")} in ${displayPath(resolve(to))}${checked}`);
      printFiles(out, { ...fetched, unnamed: 0 });
      warnOfDoubts(out, fetched, checkpoint);
    },
  };
}

/** Copies a worker's file or folder out of an ended run, with scp's rules for the destination. */
export async function copyFromResult(
  context: CommandContext,
  source: Source,
  { path, worker, to }: { readonly path: string; readonly worker: number; readonly to: string },
): Promise<Omit<CommandResult, "json">> {
  const inCheckpoint = /^\/checkpoint(?:\/|$)(.*)$/s.exec(path)?.[1];
  const checkpoint = inCheckpoint === undefined ? undefined : "newest";
  const isFolder =
    (await stat(to).catch(() => undefined))?.isDirectory() ?? (/[/\\]$/.test(to) || /[*?]/.test(path));
  // As with scp, a path that ends in a dot means a folder's contents.
  const typed = /(^|\/)\.?$/.test(path) && !/[^.]\/$/.test(path) ? "" : basename(path);
  const placeOf = (matched: string, below: string): string => {
    const name = isFolder ? (/[*?]/.test(typed) ? matched : typed) : basename(to);
    return `${name}${below}`.replace(/^\//, "");
  };
  const selection = { paths: [(inCheckpoint ?? path) || "."], worker, placeOf };
  const sink = plainFolderSink(isFolder ? to : dirname(to), selection, true);
  const fetched = await download(context, source, sink, checkpoint);
  return {
    exitCode: exitCodeOf(fetched, checkpoint),
    print: (out) => {
      printSkipped(out, fetched);
      warnOfDoubts(out, fetched, checkpoint);
    },
  };
}

/** A script must not take a stand-in for the run's final files. */
const exitCodeOf = ({ isSigned, older }: SomeFiles, checkpoint: Checkpoint): number =>
  Number(checkpoint ? older?.last === "deleted" : !isSigned);

function warnOfDoubts(
  out: Terminal,
  { isSigned, older, unfinished }: SomeFiles,
  checkpoint: Checkpoint,
): void {
  if (!isSigned && !checkpoint)
    out.warningParagraph(
      "The run ended without a result. This is its last snapshot, which no provider has signed.",
    );
  if (older !== undefined) out.warningParagraph(describeOlderCheckpoint(older));
  if (unfinished !== undefined)
    out.warningParagraph(`Still being written, so perhaps incomplete: ${formatPathList(unfinished)}.`);
}

export function describeOlderCheckpoint({ last, takenAt, step }: NonNullable<SomeFiles["older"]>): string {
  const copy = `the copy of ${formatTime(takenAt)}${step === undefined ? "" : `, at step ${step}`}`;
  return last === "deleted"
    ? `This is not the run's last checkpoint, which its provider has deleted, but ${copy}.`
    : `This is ${copy}. The provider does not answer, and may have had a newer checkpoint.`;
}
