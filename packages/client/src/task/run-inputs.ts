import {
  DekuperError,
  type Digest,
  isDekuperError,
  openBundle,
  openIndex,
  openRoot,
  partOf,
  type RunInput,
  sealIndex,
  type TaskFile,
  type TaskKey,
  type TreeIndex,
  type TreePart,
} from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { type SpendingKey, taskKeyOf } from "../account/keys.ts";
import type { Market } from "../chain/market.ts";
import { saltOf } from "../data/checkpoint.ts";
import { layoutOf, type PlacedFile, type WorkerData } from "../data/layout.ts";
import { contentsOf } from "../data/saved-tree.ts";
import { OUTPUT } from "../data/sink.ts";
import type { Links } from "../peer/links.ts";
import { checkOnChain, signedResults } from "../results/fetch.ts";
import { listRuns, type NamedRun } from "../runs/list-runs.ts";
import type { RunStore } from "../runs/run.ts";

/** Where earlier runs are found. */
export interface EarlierRuns {
  readonly market: Pick<Market, "network" | "lease" | "run" | "runs">;
  readonly links: Pick<Links, "ask" | "get">;
  readonly key: SpendingKey;
  /** Records of the runs, which a run needs if one of its providers was replaced. */
  readonly runs?: Pick<RunStore, "all"> | undefined;
}

/** Outputs of earlier runs that a task gets. */
export interface RunInputs {
  readonly inputs: readonly RunInput[];
  /** Bytes of their files. */
  readonly size: number;
  /** Their parts. Most lie at the earlier runs' nodes. */
  readonly parts: readonly TreePart[];
}

const ADDRESS = /^run:\/\/([^/]+)\/?(.*?)\/*$/;

/**
 * Finds the inputs such as `run://train-base/model`: a run's name or id, and a path below its `output/`. Reads only the lists of
 * files: the contents go from node to node. Throws `INPUT_MISSING`.
 */
export async function runInputsOf(
  file: Pick<TaskFile, "inputs">,
  runs: EarlierRuns | undefined,
  signal: AbortSignal = new AbortController().signal,
): Promise<RunInputs> {
  const inputs: RunInput[] = [];
  const parts: TreePart[] = [];
  let size = 0;
  for (const { from, to } of file.inputs ?? []) {
    if (!from.startsWith("run://")) continue;
    const [, name = "", path = ""] = ADDRESS.exec(from) ?? [];
    if (runs === undefined) throw missing(from, "the caller did not say where earlier runs are found");
    const found = await outputOf(await findRun(from, name, runs), path, to, runs, signal).catch(
      (error: unknown) => {
        if (!isDekuperError(error, "BLOB_NOT_FOUND") && !isDekuperError(error, "NOT_FOUND")) throw error;
        throw missing(from, "its provider has deleted the output", {
          hint: "Providers keep it for 7 days, or for one day after you have it. Name your own copy: a folder beside the task file.",
          cause: error,
        });
      },
    );
    if (found === undefined) throw missing(from, `the run has written nothing at output/${path}`);
    inputs.push(found.input);
    parts.push(...found.parts);
    size += found.size;
  }
  return { inputs, size, parts };
}

/** Returns the newest run with a result that has this name, or whose id begins so. */
async function findRun(from: string, name: string, earlier: EarlierRuns): Promise<NamedRun> {
  const isId = /^0x[0-9a-f]{4,64}$/.test(name);
  const matching = (await listRuns(earlier)).filter((run) =>
    isId ? run.taskId.startsWith(name) : run.name === name,
  );
  const done = matching.find(({ state }) => state === "completed");
  if (done !== undefined) return done;
  const hint = "`dekuper list` shows your runs.";
  throw missing(from, matching.length > 0 ? "that run has no result yet" : `there is no run called ${name}`, {
    hint,
  });
}

async function outputOf(
  run: NamedRun,
  path: string,
  to: string | undefined,
  { market, links, key }: EarlierRuns,
  signal: AbortSignal,
): Promise<
  { readonly input: RunInput; readonly size: number; readonly parts: readonly TreePart[] } | undefined
> {
  const results = await signedResults(market, links, run, signal);
  if (results.length < run.leases.length)
    throw new DekuperError(
      "WRONG_STATE",
      `A provider of run ${run.taskId} has delivered nothing, so its output is incomplete.`,
    );
  await Promise.all(
    results.map(({ lease, result, ...rest }) => checkOnChain(market, lease, result, signal, rest)),
  );
  const contents = new Map<Digest, TreePart>();
  const data: WorkerData[] = [];
  let taskKey: TaskKey | undefined;
  for (const { site, lease, result } of results) {
    const read = (name: Digest) => links.get(lease.node, name, signal);
    const bundle = await read(result.statement.delivery);
    taskKey = taskKeyOf(key, saltOf(bundle));
    const { workers } = await openBundle(taskKey, bundle);
    for (const [number, { tree }] of workers.entries()) {
      if (tree === undefined) continue;
      const index = await openIndex(taskKey, await openRoot(taskKey, tree, read), read);
      for (const part of contentsOf(index, read, { node: lease.node, tree })) contents.set(part.name, part);
      data.push({ rank: site * workers.length + number, index });
    }
  }
  if (taskKey === undefined) return undefined;
  const place = to || path.split("/").at(-1) || run.name;
  const placed = (at: string): string | undefined => {
    const below = at.slice(OUTPUT.length);
    if (path === "" || below === path) return path === "" ? `${place}/${below}` : place;
    return below.startsWith(`${path}/`) ? place + below.slice(path.length) : undefined;
  };
  const { index, names } = indexOf(layoutOf(data), placed);
  if (index.files.length + index.links.length + index.folders.length === 0) return undefined;
  const sealed = await sealIndex(taskKey, index);
  const parts = [...names.flatMap((name) => contents.get(name) ?? []), ...sealed.parts.map(partOf)];
  const seed = bytesToHex(taskKey.reveal());
  return {
    input: { tree: sealed.root, to: place, seed, salt: taskKey.salt },
    parts,
    size: index.files.reduce((sum, file) => sum + file.size, 0),
  };
}

/** The index of the files that have a new place, and the names of their parts. */
function indexOf(
  { files, links, folders }: ReturnType<typeof layoutOf>,
  placed: (path: string) => string | undefined,
): { readonly index: TreeIndex; readonly names: readonly Digest[] } {
  const numbers = new Map<Digest, number>();
  const numberOf = (name: Digest) => {
    const number = numbers.get(name) ?? numbers.size;
    numbers.set(name, number);
    return number;
  };
  const moved = <Entry extends { readonly path: string }>(entries: readonly Entry[]) =>
    entries.flatMap((entry) => {
      const path = placed(entry.path);
      return path === undefined ? [] : [{ ...entry, path }];
    });
  const piecesOf = ({ pieces }: PlacedFile) =>
    pieces.map(({ name, offset, length = 0 }): [number, number, number] => [numberOf(name), offset, length]);
  const found = moved(files).map((file) => ({
    ...{ path: file.path, mode: file.mode, mtime: file.mtime, size: file.size },
    parts: piecesOf(file),
  }));
  const names = [...numbers.keys()];
  const index: TreeIndex = {
    ...{
      version: 1,
      parts: names,
      files: found,
      links: moved(links).map(({ path, target }) => ({ path, target })),
    },
    folders: moved(folders).map(({ path, mode }) => ({ path, mode })),
    ...{ skipped: [], unnamed: 0 },
  };
  return { index, names };
}

const missing = (from: string, why: string, more: { hint?: string; cause?: unknown } = {}) =>
  new DekuperError("INPUT_MISSING", `inputs: ${from}: ${why}.`, {
    details: { field: "inputs", from },
    ...more,
  });
