import {
  DekuperError,
  type Digest,
  isDekuperError,
  msg,
  openBundle,
  partOf,
  type RunInput,
  sealIndex,
  subject,
  type TaskFile,
  type TaskKey,
  type TreeIndex,
  type TreePart,
} from "@dekuper/protocol";
import { type Address, bytesToHex } from "viem";
import { listRuns, type NamedRun } from "../../chain/list-runs.ts";
import type { Market } from "../../chain/market.ts";
import { saltOf } from "../../data/checkpoint.ts";
import { checkOnChain, signedResults } from "../../data/fetch-result.ts";
import { type ChunkedFile, layoutOf } from "../../data/layout.ts";
import { openTree, type SavedTree, type SavedTrees } from "../../data/saved-tree.ts";
import { OUTPUT_PREFIX } from "../../data/sink.ts";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import type { RunStore } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import type { Signer } from "../../transport/signer.ts";

/** The services and keys needed to look up earlier runs. */
export interface EarlierRuns {
  readonly market: Pick<Market, "network" | "lease" | "run" | "runs" | "resultsOf">;
  readonly links: Pick<PeerConnections, "ask" | "get">;
  readonly key: SpendingKey;
  /** The stored run records, which are needed if one of a run's providers was replaced. */
  readonly runs?: Pick<RunStore, "all"> | undefined;
  /** @internal The account's other keys, whose volumes are included too. */
  readonly otherKeys?: readonly Signer[] | undefined;
  /** @internal Returns the signer that ordered a run returned by `list`. */
  readonly signerOf?: ((consumer: Address) => Signer) | undefined;
  /** @internal Lists all of the account's runs, newest first, including waiting runs and each run on a kept machine. */
  readonly list?: (() => Promise<readonly EarlierRun[]>) | undefined;
  /** @internal Narrows the runs that have one name down to those that the task means. */
  readonly pick?: (<Run extends EarlierRun>(called: readonly Run[]) => Promise<readonly Run[]>) | undefined;
  /** @internal Returns a sweep's trials, or undefined if the name means none. */
  readonly membersOf?: ((name: string) => Promise<readonly EarlierRun[] | undefined>) | undefined;
}

/** Outputs of earlier runs that a task uses as inputs. */
export interface RunInputs {
  readonly inputs: readonly RunInput[];
  /** The total size of the files, in bytes. */
  readonly size: number;
  /** The chunks of the files. Most are stored on the nodes that hosted the earlier runs. */
  readonly parts: readonly TreePart[];
  /** @internal The same inputs, with each run's name replaced by its ID. */
  readonly pinned?: readonly { readonly from: string; readonly to: string }[] | undefined;
}

export interface EarlierRun extends Pick<NamedRun, "taskId" | "name" | "leases" | "consumer"> {
  readonly id?: string;
  readonly state: string;
  /** True if a later run has reused this run's kept machine. */
  readonly isSuperseded?: boolean;
}

const RUN_URL = /^run:\/\/([^/]+)\/?(.*?)\/*$/;

/**
 * Resolves inputs such as `run://train-base/model`: a run's name or ID, followed by a path under its `output/`. Only the
 * file lists are downloaded, because the contents are copied directly between nodes. Throws `INPUT_MISSING`.
 */
export async function runInputsOf(
  file: Pick<TaskFile, "inputs"> & Partial<Pick<TaskFile, "name">>,
  runs: EarlierRuns | undefined,
  signal: AbortSignal = new AbortController().signal,
): Promise<RunInputs> {
  const inputs: RunInput[] = [];
  const parts: TreePart[] = [];
  const pinned: { from: string; to: string }[] = [];
  let size = 0;
  for (const { from, to } of await withGroupsExpanded(file.inputs ?? [], runs)) {
    if (!from.startsWith("run://")) continue;
    const [, name = "", path = ""] = RUN_URL.exec(from) ?? [];
    if (runs === undefined)
      throw inputMissingError(from, "the caller did not say where earlier runs are found");
    const run = await findRun(from, name, runs, file.name);
    const owner = runs.signerOf?.(run.consumer) ?? runs;
    const found = await outputAsInput(run, path, to, owner, signal).catch((error: unknown) => {
      if (isDekuperError(error, "WRONG_STATE"))
        throw inputMissingError(from, `run ${shortIdOf(run)}: ${error.message.replace(/\.$/, "")}`, {
          hint: USE_RUN_ID_HINT,
          cause: error,
        });
      if (!isDekuperError(error, "BLOB_NOT_FOUND") && !isDekuperError(error, "NOT_FOUND")) throw error;
      throw inputMissingError(from, "its provider has deleted the output", {
        hint: "Providers keep it for 30 days, or for one day after you have it. Name your own copy: a folder beside the task file.",
        cause: error,
      });
    });
    if (found === undefined) throw inputMissingError(from, `the run has written nothing at output/${path}`);
    inputs.push(found.input);
    for (const part of found.parts) parts.push(part);
    pinned.push({ from: `run://${run.id ?? run.taskId}/${path}`, to: found.input.to });
    size += found.size;
  }
  return { inputs, size, parts, pinned };
}

/** A spec has room for this many inputs from other runs. */
const MAX_GROUP_INPUTS = 8;

/** Replaces an input from a sweep with one for each trial, in a folder of the trial's name. */
async function withGroupsExpanded(inputs: NonNullable<TaskFile["inputs"]>, runs: EarlierRuns | undefined) {
  const expanded = inputs.map(async (input) => {
    const [, name, path = ""] = RUN_URL.exec(input.from) ?? [];
    const members = name === undefined ? undefined : await runs?.membersOf?.(name);
    if (members === undefined) return [input];
    if (members.length > MAX_GROUP_INPUTS)
      throw inputMissingError(
        input.from,
        `${name} has ${members.length} trials, and run:// takes ${MAX_GROUP_INPUTS}`,
        {
          hint: `--after ${name} brings the files of any number of trials.`,
        },
      );
    const place = input.to || path.split("/").at(-1) || name;
    return members.map((run) => ({
      from: `run://${run.id ?? run.taskId}/${path}`,
      to: `${place}/${run.name}`,
    }));
  });
  return (await Promise.all(expanded)).flat();
}

const USE_RUN_ID_HINT =
  "To take an older run's output, write its id in the place of the name: `dekuper list` shows it.";
const shortIdOf = ({ taskId, id = taskId }: EarlierRun): string => id.slice(0, 10) + id.slice(66);

/** Returns the newest run with this name or ID prefix. If a task refers to its own name, the last completed run is preferred. */
async function findRun(from: string, name: string, earlier: EarlierRuns, own?: string): Promise<EarlierRun> {
  const [, digits, round] = /^(0x[0-9a-f]{4,64})(-\d+)?$/.exec(name) ?? [];
  const runs: readonly EarlierRun[] = await (earlier.list?.() ?? listRuns(earlier));
  const found = runs.filter(({ taskId, id = taskId, ...run }) =>
    digits === undefined ? run.name === name : taskId.startsWith(digits) && id.endsWith(round ?? ""),
  );
  const matching = (digits === undefined && (await earlier.pick?.(found))) || found;
  const run = (name === own && matching.find(({ state }) => state === "completed")) || matching[0];
  if (run === undefined)
    throw inputMissingError(from, `there is no run called ${name}`, {
      hint: "`dekuper list` shows your runs.",
    });
  if (run.isSuperseded)
    throw inputMissingError(
      from,
      `a later run on the machine of run ${shortIdOf(run)} has taken the place of its output`,
      {
        hint: "Name your own copy: a folder beside the task file.",
      },
    );
  if (run.leases.length > 0 && run.state !== "left") return run;
  throw inputMissingError(from, `run ${shortIdOf(run)} has no result${run.state === "left" ? "" : " yet"}`, {
    hint: USE_RUN_ID_HINT,
  });
}

/** Reads the file lists of a run's signed result, by rank. Other nodes can fetch the contents directly from its providers. */
export async function openResultTrees(
  { market, links, key }: Pick<EarlierRuns, "market" | "links" | "key">,
  run: EarlierRun,
  signal: AbortSignal,
): Promise<{
  readonly key: TaskKey | undefined;
  readonly trees: SavedTrees;
  readonly round: number | undefined;
}> {
  const results = await signedResults(market, links, run, signal);
  if (results.length < run.leases.length)
    throw new DekuperError(
      "WRONG_STATE",
      `A provider of run ${run.taskId} has delivered nothing, so its output is incomplete.`,
    );
  await Promise.all(
    results.map(({ lease, result, status }) => checkOnChain(market, lease, result, signal, status)),
  );
  const trees: (SavedTree | undefined)[] = [];
  let taskKey: TaskKey | undefined;
  for (const { site, lease, result, status } of results) {
    const read = (name: Digest) => links.get(lease.node, name, signal);
    // If the final save was interrupted, use the last good snapshot, whose files are complete.
    const good = status.newer?.isAtEnd && status.newer.kind === "cut" ? status.output?.digest : undefined;
    const bundle = await read(good ?? result.statement.delivery);
    taskKey = taskKeyOf(key, saltOf(bundle));
    const { workers } = await openBundle(taskKey, bundle);
    for (const [number, { tree }] of workers.entries()) {
      if (tree === undefined) continue;
      const opened = await openTree(taskKey, tree, read, lease.node);
      // Another key may order the run that gets these chunks: see `RemoteChunk`.
      const parts = opened.parts.map((part) => ({ ...part, owner: links }));
      trees[site * workers.length + number] = { ...opened, parts };
    }
  }
  return { key: taskKey, trees: Array.from(trees), round: results[0]?.round };
}

async function outputAsInput(
  run: EarlierRun,
  path: string,
  to: string | undefined,
  owner: Pick<EarlierRuns, "market" | "links" | "key">,
  signal: AbortSignal,
): Promise<
  { readonly input: RunInput; readonly size: number; readonly parts: readonly TreePart[] } | undefined
> {
  const { key: taskKey, trees } = await openResultTrees(owner, run, signal);
  const contents = new Map(trees.flatMap((tree) => tree?.parts ?? []).map((part) => [part.name, part]));
  const data = trees.map((tree, rank) => ({ rank, index: tree?.index }));
  if (taskKey === undefined) return undefined;
  const place = to || path.split("/").at(-1) || run.name;
  const placed = (at: string): string | undefined => {
    const below = at.slice(OUTPUT_PREFIX.length);
    if (path === "" || below === path) return path === "" ? `${place}/${below}` : place;
    return below.startsWith(`${path}/`) ? place + below.slice(path.length) : undefined;
  };
  const { index, names } = buildRelocatedIndex(layoutOf(data), placed);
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

/** Builds the index of the files that `placed` maps to a new path, and lists the digests of their chunks. */
function buildRelocatedIndex(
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
  const piecesOf = ({ pieces }: ChunkedFile) =>
    pieces.map(({ name, offset, length = 0 }): [number, number, number] => [numberOf(name), offset, length]);
  const found = moved(files).map((file) => ({
    path: file.path,
    mode: file.mode,
    mtime: file.mtime,
    size: file.size,
    parts: piecesOf(file),
  }));
  const names = [...numbers.keys()];
  const index: TreeIndex = {
    version: 1,
    parts: names,
    files: found,
    links: moved(links).map(({ path, target }) => ({ path, target })),
    folders: moved(folders).map(({ path, mode }) => ({ path, mode })),
    skipped: [],
    unnamed: 0,
  };
  return { index, names };
}

const inputMissingError = (from: string, why: string, more: { hint?: string; cause?: unknown } = {}) =>
  new DekuperError("INPUT_MISSING", msg`${subject("inputs")}${from}: ${why}.`, {
    details: { field: "inputs", from },
    ...more,
  });
