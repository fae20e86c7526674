/** Runs the SDK's data check on picked files. Request and outcome are plain data, because they cross into a worker. */
import type { PickedFile } from "@dekuper/client";
import type { Message } from "@dekuper/protocol";
import { type DekuperError, isDekuperError } from "@dekuper/protocol";
import {
  type Choices as Candidates,
  type CheckedData,
  checkData,
  choicesIn,
  type DataOptions,
  type DataSource,
} from "@dekuper/tune/data";
import type { ReadOptions } from "./choices.ts";
import { RowFiles } from "./row-files.ts";

export interface CheckRequest {
  readonly originals: readonly PickedFile[];
  readonly options: ReadOptions & Pick<DataOptions, "earlier">;
  /** From `reserveFolder`. */
  readonly folder: string;
}

export interface CheckedRows {
  readonly data: CheckedData;
  readonly files: readonly PickedFile[];
}

export interface DataProblem {
  /** The SDK's kind of fault, or `browser` if another try may help. */
  readonly fault: string;
  /** The kind of task, if the fault is that no recipe trains it. */
  readonly task?: string;
  readonly message: string;
  readonly hint: Message;
}

export interface CheckOutcome {
  readonly rows?: CheckedRows;
  readonly problem?: DataProblem;
  readonly columnNames: readonly string[];
  /** The answers that the problem could have, with their values. */
  readonly candidates?: Candidates;
}

/** `onProgress` gets the share of the data that has been read. */
export async function checkFiles(
  { originals, options, folder }: CheckRequest,
  onProgress: (share: number) => void,
): Promise<CheckOutcome> {
  const written = new RowFiles(folder);
  const check = (more: Parameters<typeof checkData>[1]) =>
    checkData(sourceOf(originals, onProgress), { ...options, ...more });
  try {
    const data = await check({ append: (path, content) => written.append(path, content) });
    return { rows: { data, files: await written.finish() }, columnNames: data.names };
  } catch (error) {
    const problem = problemOf(error);
    // Only an error about columns lists them, and the remedy for bad labels is another column.
    const listing =
      problem.fault === "labels" || problem.task === "several-labels"
        ? await check({ kinds: [] }).catch((other: unknown) => other)
        : error;
    if (!isDekuperError(listing)) return { problem, columnNames: [] };
    const columnNames = JSON.parse(String(listing.details.columns ?? "[]"));
    return { problem, columnNames, candidates: choicesIn(listing) };
  }
}

export function describeProblem({
  details: { fault, task, columns },
  message,
  parts,
}: DekuperError): DataProblem {
  // An error that lists the columns has another column as its remedy.
  return {
    fault: String(fault),
    message,
    hint: parts.hint,
    ...(task !== undefined && columns === undefined && { task: String(task) }),
  };
}

function problemOf(error: unknown): DataProblem {
  if (isDekuperError(error)) return describeProblem(error);
  const { name, message } = error as Error;
  if (name === "NotReadableError" || name === "NotFoundError")
    return { fault: "format", message: "The file has changed since you added it.", hint: "Add it again." };
  if (name === "QuotaExceededError")
    return {
      fault: "browser",
      message: "This browser has no space for the checked rows.",
      hint: "Free some disk space. A private window has much less than an ordinary one.",
    };
  return { fault: "browser", message: `The check failed: ${message}`, hint: "" };
}

function sourceOf(originals: readonly PickedFile[], onProgress: (share: number) => void): DataSource {
  const [only] = originals;
  if (only && originals.length === 1 && !only.path.includes("/"))
    return {
      name: only.path,
      content: only.blob,
      onRead: (bytes) => onProgress(bytes / (only.blob.size || 1)),
    };
  // The labels' folders may have been dropped without the folder around them.
  const top = `${only?.path.split("/")[0]}/`;
  const skipped = originals.every(({ path }) => path.startsWith(top)) ? top.length : 0;
  let opened = 0;
  return {
    files: originals.map(({ path, blob }) => ({
      path: path.slice(skipped),
      open: () => {
        onProgress(opened++ / originals.length);
        return blob;
      },
    })),
  };
}
