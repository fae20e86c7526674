/** Gives `searchCurves` a run's output, wherever it is. */
import {
  type FileContent,
  type FoundCurves,
  type readMetrics,
  type SearchOptions,
  searchCurves,
} from "@dekuper/protocol";

/** The points of each curve, by the metric's name. */
export type Metrics = ReturnType<typeof readMetrics>;

/** A local copy of a run's output, on disk or in a page's memory. */
export interface SavedOutput {
  /** Lists the files, relative to `/output`. */
  paths(): Promise<readonly string[]>;
  /** Returns no bytes if the file is missing. */
  read(path: string): FileContent;
  /** Reads the first worker's log from a delivered result: all of it, or only its last bytes, or those of `rank`. */
  log?(lastBytes?: number, rank?: number): Promise<string>;
}

export const outputInMemory = (files: ReadonlyMap<string, Uint8Array>): SavedOutput => ({
  paths: async () => [...files.keys()],
  read: (path) => files.get(path) ?? new Uint8Array(),
});

export const searchOutput = async (output: SavedOutput, options?: SearchOptions): Promise<FoundCurves> =>
  searchCurves(await output.paths(), output.read, async () => (await output.log?.()) ?? "", options);
