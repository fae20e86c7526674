import { readInputs } from "@dekuper/client/node";
import { type Digest, sealTree, type TaskKey } from "@dekuper/protocol";
import type { BlobStore } from "../../oracle/src/peer/peer.ts";
import { openTree } from "../../oracle/test/trees.ts";
import type { SimulatedWorker } from "./simulated-run.ts";

/** The contents of a task's inputs, by path. */
export async function inputsOf(
  tree: Digest | undefined,
  key: TaskKey,
  blobs: BlobStore,
): Promise<ReadonlyMap<string, Uint8Array>> {
  if (tree === undefined) return new Map();
  return (await openTree(key, tree, (name) => blobs.read(name))).files;
}

/** Seals what a worker has written to /output. */
export async function storeOutput(
  worker: SimulatedWorker | undefined,
  key: TaskKey,
  blobs: BlobStore,
  onPart: (name: Digest) => void,
) {
  if (worker === undefined) return null;
  const folder = await readInputs({ inputs: [{ from: "." }] } as never, worker.output);
  const { root, parts, size } = await sealTree(key, folder);
  for (const part of parts) {
    await blobs.put(part.name, await part.seal());
    onPart(part.name);
  }
  return { root, size };
}
