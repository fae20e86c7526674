/** What a controller gets: an ordinary task, whose inputs are the runs' records, their allowance's key, and their own inputs. */
import type { Network, SourceFile, SourceFolder, TaskFile } from "@dekuper/protocol";
import { type Address, type Hex, stringToBytes } from "viem";
import { bytesFile } from "../../data/sources.ts";
import { encodeRecord, type RecordFormat } from "../../model/record-format.ts";
import { hiringTask } from "../../task/hiring-task.ts";

export interface Brief {
  /** The allowance's name, and its secret. */
  readonly allowance: string;
  readonly key: Hex;
  /** Gets the money that is left. */
  readonly parent: Address;
  /** As `recordText` writes them. */
  readonly records: readonly string[];
  /** The record of the run that a resumed one goes on from. */
  readonly earlier?: string | undefined;
  /** For how long after the controller's order a run may wait for its first provider. */
  readonly waitSeconds: number;
  /** What the copies of all runs may take of its disk. */
  readonly roomBytes: number;
  /** Number of lists of input files. Missing if the runs have no inputs. */
  readonly pages?: number | undefined;
}

export const BRIEF: RecordFormat<Brief> = {
  name: "brief of a controller",
  version: 1,
  fields: {
    allowance: "string",
    key: "string",
    parent: "string",
    records: "array",
    earlier: "string?",
    waitSeconds: "number",
    roomBytes: "number",
    pages: "number?",
  },
};

/** One list of the runs' inputs. The first has the links and folders too. */
export interface Page extends Omit<SourceFolder, "files"> {
  readonly files: readonly Pick<SourceFile, "path" | "mode" | "mtime" | "rank">[];
}

export const PAGE_FILES = 50_000;

/** Paths in the controller's working folder. Nodes copy nothing below `.cache`, and return what appears below `held`. */
export const PLACES = {
  brief: "brief.json",
  page: (page: number): string => `inputs/${page}.json`,
  file: (page: number, at: number): string => `inputs/${page}/${at}`,
  state: ".cache/dekuper",
  held: (id: Hex): string => `held/${id}`,
} as const;

/** Lays a brief out. Input files go by number, so that their ranks, modes and names mean nothing to the controller's own pod. */
export function filesOf(brief: Omit<Brief, "pages">, inputs: SourceFolder | undefined): SourceFolder {
  const { files: own = [], ...others } = inputs ?? {};
  const pages = inputs && Math.max(1, Math.ceil(own.length / PAGE_FILES));
  const files = [bytesFile(PLACES.brief, stringToBytes(encodeRecord(BRIEF, { ...brief, pages }).text))];
  for (let page = 0; page < (pages ?? 0); page++) {
    const some = own.slice(page * PAGE_FILES, (page + 1) * PAGE_FILES);
    const listed = some.map(({ path, mode, mtime, rank }) => ({ path, mode, mtime, rank }));
    const text = JSON.stringify({ ...(page === 0 && others), files: listed } satisfies Page);
    files.push(bytesFile(PLACES.page(page), stringToBytes(text)));
    for (const [at, { rank: _, ...file }] of some.entries())
      files.push({ ...file, path: PLACES.file(page, at), mode: 0o644 });
  }
  return { files };
}

/** How large a controller is, and for how long it is hired at most. */
export interface ControllerSize {
  readonly seconds: number;
  readonly memoryMiB: number;
  readonly storageMiB: number;
}

/** Throws `CONFIG_INVALID` if the market names no image with the command. */
export function controllerFile(network: Network, name: string, size: ControllerSize): TaskFile {
  const { prelude, ...task } = hiringTask(network, `/input/${PLACES.state}`);
  const { seconds, memoryMiB, storageMiB } = size;
  return {
    ...task,
    name,
    command: `${prelude}\nexec dekuper control`,
    resources: { cpu: 1, memory: `${memoryMiB}Mi`, storage: `${storageMiB}Mi`, duration: `${seconds}s` },
    // No other run of the account can then use up its pay. The order cuts this to its own length.
    prepaid: `${2 * seconds}s`,
  } as TaskFile;
}
