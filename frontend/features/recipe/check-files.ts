/** Runs the SDK's data check on picked files. Request and outcome are plain data, because they cross into a worker. */
import type { PickedFile } from "@dekuper/client";
import { type CheckedData, checkData, type DataSource } from "@dekuper/client/internal";
import { isDekuperError } from "@dekuper/protocol";
import type { Message } from "@dekuper/protocol/internal";
import type { ReadOptions } from "./choices.ts";
import { RowFiles } from "./row-files.ts";

const SLICE_BYTES = 2 ** 20;

export interface CheckRequest {
  readonly originals: readonly PickedFile[];
  readonly options: ReadOptions;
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
  readonly message: string;
  readonly hint: Message;
}

export interface CheckOutcome {
  readonly rows?: CheckedRows;
  readonly problem?: DataProblem;
  readonly columnNames: readonly string[];
}

/** `onProgress` gets the share of the data that has been read. */
export async function checkFiles(
  { originals, options, folder }: CheckRequest,
  onProgress: (share: number) => void,
): Promise<CheckOutcome> {
  if (originals.length > 1 && originals.every(({ path }) => !path.includes("/"))) {
    const hint = "Add one data file, or a folder that has a folder of images for each label.";
    return { problem: { fault: "format", message: "These are several loose files.", hint }, columnNames: [] };
  }
  const written = new RowFiles(folder);
  const check = (more: Parameters<typeof checkData>[1]) =>
    checkData(sourceOf(originals, onProgress), { ...options, ...more });
  try {
    const data = await check({ append: (path, content) => written.append(path, content) });
    const used = Object.values(data.columns).filter((name) => name !== undefined);
    return { rows: { data, files: await written.finish() }, columnNames: [...used, ...data.unusedColumns] };
  } catch (error) {
    const problem = problemOf(error);
    // Only an error about columns lists them, and the remedy for bad labels is another column.
    const listing =
      problem.fault === "labels" ? await check({ kinds: [] }).catch((other: unknown) => other) : error;
    const names = isDekuperError(listing) ? listing.details.columns : undefined;
    return { problem, columnNames: JSON.parse(String(names ?? "[]")) };
  }
}

function problemOf(error: unknown): DataProblem {
  if (isDekuperError(error))
    return { fault: String(error.details.fault), message: error.message, hint: error.parts.hint };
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
    return { name: only.path, content: streamOf(only.blob, onProgress) };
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

/** Unlike `blob.stream()`, this fails with the real cause if the file has changed. */
function streamOf(blob: Blob, onProgress: (share: number) => void): ReadableStream<Uint8Array> {
  let offset = 0;
  return new ReadableStream({
    pull: async (controller) => {
      if (offset >= blob.size) return controller.close();
      onProgress(offset / blob.size);
      controller.enqueue(new Uint8Array(await blob.slice(offset, offset + SLICE_BYTES).arrayBuffer()));
      offset += SLICE_BYTES;
    },
  });
}
