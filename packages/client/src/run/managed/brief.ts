/**
 * Builds a controller's task. It is an ordinary task whose input files, called the brief, hold the records of the runs to
 * supervise, the key of their allowance, and those runs' own inputs.
 */
import {
  DekuperError,
  type Network,
  PROTOCOL,
  type SourceFile,
  type SourceFolder,
  type TaskFile,
} from "@dekuper/protocol";
import { type Address, type Hex, stringToBytes } from "viem";
import { bytesFile } from "../../data/sources.ts";
import { type SpendingKey, spendingKeyOf } from "../../model/keys.ts";
import type { LeaseOutcome } from "../../model/lease-outcome.ts";
import { encodeRecord, type RecordFormat } from "../../model/record-format.ts";
import { cliTaskSettings } from "../../task/hiring-task.ts";

/** A first page, and the one after the last. */
export type PageRange = readonly [number, number];

export interface ControllerBrief {
  /** The `PROTOCOL` of the client that wrote it. */
  readonly protocol: number;
  /** The allowance's name. `key` is its secret key. */
  readonly allowance: string;
  readonly key: Hex;
  /** The address that receives any unspent money. */
  readonly parent: Address;
  /** The record of a single run, encoded with `recordText`. */
  readonly records: readonly string[];
  /** Instead, the record of a group with only the controller's members, encoded with `groupText`. */
  readonly group?: string | undefined;
  /** The record of the run to resume from, if any. */
  readonly earlier?: string | undefined;
  /** For a task with roles, the records that its other members resume from. */
  readonly moreEarlier?: readonly string[] | undefined;
  /** That run's key, without which its providers hand out nothing, and the `dataKey`. Neither pays for the new run. */
  readonly earlierKeys?: { readonly consumer: Hex; readonly data: Hex } | undefined;
  /** How the user's recent leases went, so that the controller ranks providers as the plan did. */
  readonly outcomes?: readonly LeaseOutcome[] | undefined;
  /** The user's encoded trust settings. Each poll from the launching machine repeats them. */
  readonly trust?: { readonly user: string } | undefined;
  /** See `overtime.ts`. */
  readonly overtimeSeconds?: number | undefined;
  /** How long a run may wait for its first provider, counted from the controller's order. */
  readonly waitSeconds: number;
  /** The disk space that the controller may use for the copies of all its runs. */
  readonly roomBytes: number;
  /** The number of pages in the list of input files. Missing if the runs have no inputs. */
  readonly pages?: number | undefined;
  /** If the runs have different inputs, as roles do, the pages of each, by the `inputs` of its records. */
  readonly pagesOfRoles?: Readonly<Record<Hex, PageRange>> | undefined;
  /** Access to the checkpoint bucket: the Unix time at which the presigned URLs expire, or the user's `AWS_*` variables. */
  readonly bucket?:
    | { readonly expiresAt?: number; readonly login?: Readonly<Record<string, string>> }
    | undefined;
}

export const BRIEF_FORMAT: RecordFormat<ControllerBrief> = {
  name: "brief of a controller",
  version: 5,
  migrations: {
    2: (brief) => brief,
    3: (brief) => brief,
    4: (brief) => brief,
    5: (brief) => ({ ...brief, protocol: 2 }),
  },
  fields: {
    protocol: "number",
    allowance: "string",
    key: "string",
    parent: "string",
    records: "array",
    group: "string?",
    earlier: "string?",
    moreEarlier: "array?",
    earlierKeys: "object?",
    outcomes: "array?",
    trust: "object?",
    overtimeSeconds: "number?",
    waitSeconds: "number",
    roomBytes: "number",
    pages: "number?",
    pagesOfRoles: "object?",
    bucket: "object?",
  },
};

/** Throws `VERSION_UNSUPPORTED` unless the brief comes from a client of the controller's own protocol. */
export function requireOwnProtocol({ protocol }: ControllerBrief): void {
  if (protocol === PROTOCOL) return;
  throw new DekuperError(
    "VERSION_UNSUPPORTED",
    `The controller speaks protocol ${PROTOCOL}, and the client that launched it protocol ${protocol}.`,
    {
      hint:
        protocol < PROTOCOL
          ? "Upgrade Dekuper on the machine that launches the run."
          : "Ask the market's founder to upgrade its image of Dekuper.",
    },
  );
}

/** Returns a controller's keys. The first one orders its runs. */
export function keysOfBrief({ key, earlierKeys }: ControllerBrief): [SpendingKey, ...SpendingKey[]] {
  if (earlierKeys === undefined) return [spendingKeyOf(key)];
  const dataKey = spendingKeyOf(earlierKeys.data);
  return [
    { ...spendingKeyOf(key), dataKey },
    { ...spendingKeyOf(earlierKeys.consumer), dataKey },
  ];
}

/** One page of the list of input files. The first page also lists the symlinks and folders. */
export interface InputListPage extends Omit<SourceFolder, "files"> {
  readonly files: readonly Pick<SourceFile, "path" | "mode" | "mtime" | "rank">[];
}

export const FILES_PER_PAGE = 50_000;

/** Paths in the controller's working folder. Nodes do not snapshot `.cache`, and return the files in `held` as output. */
export const CONTROLLER_PATHS = {
  brief: "brief.json",
  page: (page: number): string => `inputs/${page}.json`,
  file: (page: number, at: number): string => `inputs/${page}/${at}`,
  presigned: (folder: string): string => `bucket/${folder}.json`,
  state: ".cache/dekuper",
  held: (id: Hex): string => `held/${id}`,
} as const;

/**
 * Converts a brief into the controller's input files. `inputs` are those that all runs share, or each role's. They are stored
 * under numbers, so that their ranks, modes and names have no effect on the controller's own pod.
 */
export function controllerInputsOf(
  brief: Omit<ControllerBrief, "protocol" | "pages" | "pagesOfRoles">,
  inputs: SourceFolder | ReadonlyMap<Hex, SourceFolder> | undefined,
): SourceFolder {
  const files: SourceFile[] = [];
  let page = 0;
  const add = ({ files: own, ...others }: SourceFolder): PageRange => {
    const first = page;
    for (let from = 0; from === 0 || from < own.length; from += FILES_PER_PAGE, page++) {
      const some = own.slice(from, from + FILES_PER_PAGE);
      const listed = some.map(({ path, mode, mtime, rank }) => ({ path, mode, mtime, rank }));
      const text = JSON.stringify({ ...(from === 0 && others), files: listed } satisfies InputListPage);
      files.push(bytesFile(CONTROLLER_PATHS.page(page), stringToBytes(text)));
      for (const [at, { rank: _, ...file }] of some.entries())
        files.push({ ...file, path: CONTROLLER_PATHS.file(page, at), mode: 0o644 });
    }
    return [first, page];
  };
  const paging: Pick<ControllerBrief, "pages" | "pagesOfRoles"> =
    inputs === undefined || "files" in inputs
      ? { pages: inputs && add(inputs)[1] }
      : { pagesOfRoles: Object.fromEntries([...inputs].map(([id, folder]) => [id, add(folder)])) };
  const { text } = encodeRecord(BRIEF_FORMAT, { ...brief, ...paging, protocol: PROTOCOL });
  return { files: [bytesFile(CONTROLLER_PATHS.brief, stringToBytes(text)), ...files] };
}

/** A controller's resources and maximum duration. */
export interface ControllerSize {
  readonly seconds: number;
  readonly memoryMiB: number;
  readonly storageMiB: number;
}

/** Returns a controller's task file. Throws `CONFIG_INVALID` if the market names no image that contains the CLI. */
export function controllerTaskFile(network: Network, name: string, size: ControllerSize): TaskFile {
  const { prelude, ...task } = cliTaskSettings(network, `/input/${CONTROLLER_PATHS.state}`);
  const { seconds, memoryMiB, storageMiB } = size;
  return {
    ...task,
    name,
    command: `${prelude}\nexec dekuper control`,
    resources: { cpu: 1, memory: `${memoryMiB}Mi`, storage: `${storageMiB}Mi`, duration: `${seconds}s` },
    // Prepay in full, so that the account's other runs cannot spend this money. The order caps it at its own duration.
    prepaid: `${2 * seconds}s`,
  } as TaskFile;
}
