/**
 * Keeps a controller's copies within the disk that it has rented. Free disk space is no guide here: a pod sees its machine's
 * whole disk, but is evicted if it uses more than its `storage`.
 */
import { DekuperError, formatBytes } from "@dekuper/protocol";
import type { CheckpointStore } from "../data/checkpoint.ts";
import type { ResultSink } from "../data/sink.ts";
import { diskUsageOf } from "./host/copy-folders.ts";

export class ControllerDisk {
  readonly #folder: string;
  readonly #roomBytes: number;
  /** The bytes that each copy in progress has yet to write. The trials of a sweep copy at the same time. */
  readonly #reserved = new Map<string, number>();

  constructor(folder: string, roomBytes: number) {
    this.#folder = folder;
    this.#roomBytes = roomBytes;
  }

  /** Makes a store refuse a checkpoint that does not fit. A copy takes over the reservation of the last one with its `name`. */
  limitStore(store: CheckpointStore, name: string): CheckpointStore {
    return {
      ...store,
      expect: async (parts, bytes) => {
        let missing = bytes;
        for (const part of parts) missing -= (await store.size(part)) ?? 0;
        await this.#reserve(name, missing, "The checkpoint").catch(async () => {
          await store.dropPrevious?.(parts);
          await this.#reserve(name, missing, "The checkpoint");
        });
        await store.expect?.(parts, bytes);
      },
      save: async (part, bytes) => {
        const { length } = bytes;
        await store.save(part, bytes);
        this.#written(name, length);
      },
      commit: (checkpoint) => store.commit(checkpoint).finally(() => this.#reserved.delete(name)),
    };
  }

  /** Like `limitStore`, for a run's output. It changes the sink itself, which may be an instance of a class. */
  limitSink(sink: ResultSink, name: string): ResultSink {
    const [file, commit, abort] = [sink.file.bind(sink), sink.commit.bind(sink), sink.abort.bind(sink)];
    const release = (): void => void this.#reserved.delete(name);
    return Object.assign(sink, {
      reserve: (bytes) => this.#reserve(name, bytes, "The output"),
      file: async (entry) => {
        const opened = await file(entry);
        const close = opened.close.bind(opened);
        return Object.assign(opened, {
          close: () => close().then(() => this.#written(name, entry.size ?? 0)),
        });
      },
      commit: () => commit().finally(release),
      abort: () => abort().finally(release),
    } satisfies Partial<ResultSink>);
  }

  async #reserve(name: string, bytes: number, what: string): Promise<void> {
    this.#reserved.delete(name);
    if (bytes <= 0) return;
    let free = this.#roomBytes - (await diskUsageOf({ paths: [this.#folder] }));
    for (const reserved of this.#reserved.values()) free -= reserved;
    if (bytes > free)
      throw new DekuperError(
        "DISK_FULL",
        `${what} needs ${formatBytes(bytes)} at the controller, which has ${formatBytes(Math.max(0, free))} free.`,
        { details: { path: this.#folder } },
      );
    this.#reserved.set(name, bytes);
  }

  #written(name: string, bytes: number): void {
    this.#reserved.set(name, Math.max(0, (this.#reserved.get(name) ?? 0) - bytes));
  }
}
