/**
 * Release 0.1.0 built another spec from the same task file, and packed the same files into other chunks, which gives them
 * another digest. Its runs are recognized all the same, so that finished work is not paid for again.
 */
import { scriptCommand } from "@dekuper/project/command";
import { FolderTree, TaskKey } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { specAsWritten } from "../../model/sizing.ts";
import type { Work } from "../same-work.ts";
import type { PreparedTask } from "../task.ts";

/** That release's default of `output.maxSize`, in bytes. */
const MAX_OUTPUT_BYTES = 2 ** 30;

/** Returns a tree for comparing content digests, which do not depend on the key. */
export const packedAsFirstRelease = ({ folder }: FolderTree): FolderTree =>
  new FolderTree(new TaskKey(new Uint8Array(32), zeroHash), folder);

/** Returns a task without the differences from `run` that are only due to that release. */
export function asFirstRelease(task: PreparedTask, run: Work): Work {
  const spec = specAsWritten(task);
  // It ran every script with sh.
  const isSameScript = scriptCommand(run.spec.command.at(-1) ?? "").join("\0") === spec.command.join("\0");
  const isDefaultLimit = spec.output.maxBytes === spec.resources.storageMiB * 2 ** 20;
  return {
    spec: {
      ...spec,
      ...(isSameScript && { command: ["sh", "-c", run.spec.command.at(-1) ?? ""] }),
      ...(task.setupText !== undefined && { setup: task.setupText }),
      ...(isDefaultLimit && { output: { ...spec.output, maxBytes: MAX_OUTPUT_BYTES } }),
    },
    inputs: task.inputs && packedAsFirstRelease(task.inputs),
  };
}
