import type { ResultShare } from "@dekuper/protocol";
import {
  type Digest,
  openBundle,
  openIndex,
  openRoot,
  sealIndex,
  sealTree,
  type TaskKey,
} from "@dekuper/protocol";
import { storeResultBundle } from "../../oracle/src/leases/result/delivery.ts";
import type { BlobStore } from "../../oracle/src/storage/chunks/blob-store.ts";
import { openTree } from "../../oracle/test/trees.ts";
import { readInputs } from "../../packages/client/src/node/inputs.ts";
import { addManifest } from "../../packages/client/test/manifest-builder.ts";
import type { SimulatedWorker, WorkerFiles } from "./simulated-run.ts";

/** The names of a lease's data, as `start` gives them. */
export type StartData = { readonly [Kind in "inputs" | "checkpoint" | "output"]?: Digest | undefined };

/** What the worker at a place of its lease finds when it starts. */
export async function filesOf(
  data: StartData,
  place: number,
  key: TaskKey,
  blobs: BlobStore,
): Promise<WorkerFiles> {
  const read = (name: Digest) => blobs.read(name);
  const open = (tree: Digest | undefined) => tree && openTree(key, tree, read);
  const workersOf = async (bundle: Digest | undefined) =>
    bundle === undefined ? [] : (await openBundle(key, await read(bundle))).workers;
  const checkpoints = await Promise.all((await workersOf(data.checkpoint)).map(({ tree }) => open(tree)));
  const saved = await open((await workersOf(data.output))[place]?.tree);
  const inWork = new Set(saved?.index.files.flatMap(({ path, work }) => (work ? path : [])));
  const savedIn = (isWork: boolean) =>
    new Map([...(saved?.files ?? [])].filter(([path]) => inWork.has(path) === isWork));
  return {
    inputs: (await open(data.inputs))?.files ?? new Map(),
    work: savedIn(true),
    output: savedIn(false),
    checkpoint: new Map(checkpoints.flatMap((tree) => [...(tree?.files ?? [])])),
  };
}

/** Where sealed parts go. */
export interface PartStore {
  readonly key: TaskKey;
  readonly blobs: BlobStore;
  put(name: Digest, bytes: Uint8Array): Promise<void>;
}

export type Sealed = "checkpoint" | "output" | "delivery";

/** Seals one folder of all workers as a bundle. A delivery has their output and their logs. */
export async function sealFolders(
  what: Sealed,
  workers: readonly SimulatedWorker[],
  store: PartStore,
  limits: Parameters<typeof storeOutput>[2],
  logOf: (rank: number) => AsyncIterable<Uint8Array>,
  share?: ResultShare,
) {
  let hasFiles = false;
  const resultOf = async (rank: number) => {
    const tree = await (what === "checkpoint" ? storeCheckpoint : storeOutput)(workers[rank], store, limits);
    hasFiles ||= tree !== null;
    return { tree, log: what === "delivery" ? logOf(rank) : [] };
  };
  const receipt =
    what === "delivery" && share ? { share, read: (name: Digest) => store.blobs.read(name) } : undefined;
  return { ...(await storeResultBundle(store.key, workers.length, resultOf, store.put, receipt)), hasFiles };
}

const listed = (folder: string) => readInputs({ inputs: [{ from: "." }] } as never, folder);

/** Seals what a worker has written to /output and its working folder. */
async function storeOutput(
  worker: SimulatedWorker | undefined,
  store: PartStore,
  { maxBytes }: { readonly maxBytes: number },
) {
  if (worker === undefined) return null;
  const [output, input] = await Promise.all([listed(worker.output), listed(worker.input)]);
  const taken = new Set(output.files.map(({ path }) => path));
  const written = input.files.filter(({ path, mtime }) => mtime > 0 && !taken.has(path));
  const all = [...output.files, ...written.map((file) => ({ ...file, work: true as const }))];
  let room = maxBytes;
  const files = all
    .toSorted((one, other) => one.size - other.size)
    .filter(({ size }) => {
      room -= size;
      return room >= 0;
    });
  const skipped = all
    .filter((file) => !files.includes(file))
    .map(({ path }) => ({ path, reason: "too-large" }));
  return storeFolder({ ...output, files }, store, skipped);
}

/** Seals what a worker has written to CHECKPOINT_DIR. */
async function storeCheckpoint(worker: SimulatedWorker | undefined, store: PartStore) {
  return worker === undefined ? null : storeFolder(await listed(worker.checkpoint), store, []);
}

async function storeFolder(
  folder: Awaited<ReturnType<typeof listed>>,
  { key, blobs, put }: PartStore,
  skipped: { path: string; reason: string }[],
) {
  const tree = await sealTree(key, folder);
  for (const part of tree.parts) await put(part.name, await part.seal());
  const read = (name: Digest) => blobs.read(name);
  const index = { ...(await openIndex(key, await openRoot(key, tree.root, read), read)), skipped };
  if ([index.files, index.links, index.folders, skipped].every(({ length }) => length === 0)) return null;
  const { root, parts } = await sealIndex(key, index);
  for (const { name, bytes } of parts) await put(name, bytes);
  return { root: await addManifest(key, root, read, put), size: tree.size };
}
