/**
 * The node's content-addressed store for task data. It holds encrypted chunks, each named by the SHA-256 hash of its
 * bytes. A chunk is retained as long as it belongs to a pin, which is a named set of chunks (see `pins.ts`). A separate Go
 * process stores and transfers the chunks, which keeps bulk data off the daemon's event loop.
 */

import { randomBytes, randomUUID } from "node:crypto";
import { readFile, rm, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { DekuperError, type Digest } from "@dekuper/protocol";
import type { ChunkDataPlane, ChunkStorage } from "../../cluster/driver.ts";
import { translateDiskFullError } from "../journal/database.ts";
import type { DownloadCall, DownloadRequest } from "./download-calls.ts";
import {
  type Pin,
  type PinFilter,
  type StoreCallbacks,
  type StoredChunk,
  StoreProcess,
  type StoreProcessApi,
} from "./store-process.ts";

export interface BlobStoreOptions {
  readonly dir: string;
  /** Path of the `internet` binary, which runs the store process. */
  readonly program: string;
  /** Disk space that chunks must leave free for the state database and the logs. Default: 64 MiB. */
  readonly minFreeBytes?: number | undefined;
  readonly onProblem?: ((words: string) => void) | undefined;
}

/** The pins to use when transferring chunks to or from pods, and a progress callback. */
export interface PodTransferOptions {
  /** Prefixes of the pins whose chunks the node already has, so that a pod need not send them. */
  readonly known?: readonly string[];
  /** The pin for newly received chunks, so that an interrupted snapshot need not send them again. */
  readonly arriving?: string;
  /** Prefix of the pins for complete trees. Each tree's root digest is appended to it. */
  readonly trees?: string;
  readonly onMoved: (parts: readonly StoredChunk[]) => void;
}

/** Maximum number of digests in one call to the store process. It limits how long the event loop is blocked. */
const DIGESTS_PER_CALL = 8_192;

/** Starts the store. Throws `COMPONENT_FAILED` if its process cannot be started. */
export async function createBlobStore(options: BlobStoreOptions): Promise<BlobStore> {
  const store = new BlobStore(options);
  await store.lacks([]);
  return store;
}

/** The daemon's client for the chunk store process. If the process exits, the next call restarts it. */
export class BlobStore {
  /** The staging folder for files that are passed to `adopt`. Files left over from a crash are deleted. */
  readonly inbox: string;
  /** The secret from which the keys of all access tickets are derived. */
  readonly secret: Buffer = randomBytes(32);
  private readonly options: BlobStoreOptions;
  private readonly transfers = new Map<number, PodTransferOptions["onMoved"]>();
  private readonly downloads = new Map<number, (call: DownloadCall) => Promise<unknown>>();
  private lastTransfer = 0;
  private process: StoreProcess | undefined;
  private served: (Pick<StoreCallbacks, "grant" | "counted"> & { host: string; port: number }) | undefined;
  private isClosed = false;

  constructor(options: BlobStoreOptions) {
    this.options = options;
    this.inbox = join(options.dir, "new");
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.process?.stop();
  }

  /** The process id, for tests and benchmarks. */
  get pid(): number | undefined {
    return this.process?.pid;
  }

  /** Reads a chunk, which must belong to a pin that matches `scope`. Throws `BLOB_NOT_FOUND`. */
  async read(name: Digest, scope: PinFilter = {}): Promise<Uint8Array> {
    return readFile(await this.work.find({ ...scope, name })).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOENT") throw error;
      throw new DekuperError("BLOB_NOT_FOUND", `This node does not have the part ${name} any more.`);
    });
  }

  /** Returns the chunks among `names` that the store does not have. */
  lacks(names: readonly Digest[]): Promise<Digest[]> {
    return callInBatches(names, (page) => this.work.lacks({ names: page }));
  }

  /** Stores a chunk and pins it. Throws `BLOB_CORRUPT` if `name` is not its digest, or `DISK_FULL`. */
  async put(pin: string, name: Digest, bytes: Uint8Array): Promise<void> {
    await this.requireDisk(bytes.length, this.minFreeBytes);
    const file = join(this.inbox, randomUUID());
    try {
      await writeFile(file, bytes, { flag: "wx", mode: 0o600 });
      await this.adopt(pin, name, file);
    } catch (error) {
      await rm(file, { force: true });
      throw translateDiskFullError(error);
    }
  }

  /** Moves a chunk from a file in the inbox folder into the store, and pins it. */
  adopt(pin: string, name: Digest, file: string): Promise<void> {
    return this.work.adopt({ pin, name, file });
  }

  /**
   * Pins the stored chunks among `names`, plus all chunks of the pins with a prefix in `from`. Returns the names that are
   * missing.
   */
  add(pin: string, names: readonly Digest[], from: readonly string[] = []): Promise<Digest[]> {
    return callInBatches(names, (page) => this.work.add({ pin, names: page, from }));
  }

  /** Pins the chunks that were encrypted with `salt`, taking them from the pins with a prefix in `from`. */
  addSalted(pin: string, from: readonly string[], salt: Digest): Promise<void> {
    return this.work.salted({ pin, from, salt });
  }

  /** Removes chunks from a pin. */
  async remove(pin: string, names: readonly Digest[]): Promise<void> {
    await callInBatches(names, (page) => this.work.remove({ pin, names: page }).then(() => []));
  }

  /** Removes pins, and resolves once the chunks that no other pin holds have been deleted. */
  async drop(pins: readonly (Pin | string)[]): Promise<void> {
    if (pins.length > 0) await this.work.drop(pins.map((pin) => (typeof pin === "string" ? pin : pin.name)));
  }

  pins(prefix: string, suffix = ""): Promise<Pin[]> {
    return this.work.pins({ prefix, suffix });
  }

  /** Returns one page of a pin's chunks, in the order in which they were added. */
  page(pin: string, offset: number, limit: number = DIGESTS_PER_CALL): Promise<StoredChunk[]> {
    return this.work.page({ pin, offset, limit });
  }

  /** Returns the size of every chunk in the pins with these prefixes. */
  async partsOf(prefixes: readonly string[]): Promise<Map<Digest, number>> {
    const sizes = new Map<Digest, number>();
    for (const prefix of prefixes)
      for (const pin of await this.pins(prefix))
        for (let offset = 0; offset < pin.parts; offset += DIGESTS_PER_CALL)
          for (const { name, size } of await this.page(pin.name, offset)) sizes.set(name, size);
    return sizes;
  }

  /** Returns the total size of the pins with these prefixes. With `isAlone`, it counts only chunks that no other pin holds. */
  bytesOf(prefixes: readonly string[], isAlone = false): Promise<number> {
    return this.work.bytes({ from: prefixes, isAlone });
  }

  /** Flushes the pins with this prefix to disk. Until then, they survive a process crash but not a power failure. */
  sync(prefix: string): Promise<void> {
    return this.work.sync({ prefix });
  }

  async freeBytes(): Promise<number> {
    const { bavail, bsize } = await statfs(this.options.dir);
    return bavail * bsize;
  }

  /** Throws `DISK_FULL` unless `spare` bytes would remain free after writing `size` bytes. */
  async requireDisk(size: number, spare: number): Promise<void> {
    if ((await this.freeBytes()) - size < spare)
      throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
  }

  /** Reads a page of a remote input's listing. */
  listing(...order: Parameters<StoreProcessApi["listing"]>): ReturnType<StoreProcessApi["listing"]> {
    return this.work.listing(...order);
  }

  /** Downloads the files that `answer` hands out. On a permanent failure, it returns the reason in `unfit`. */
  download(
    request: DownloadRequest,
    answer: (call: DownloadCall) => Promise<unknown>,
    signal: AbortSignal,
  ): ReturnType<StoreProcessApi["download"]> {
    const transfer = ++this.lastTransfer;
    this.downloads.set(transfer, answer);
    return this.work
      .download({ ...request, transfer }, signal)
      .finally(() => this.downloads.delete(transfer));
  }

  /** Serves chunks over HTTPS. Throws `PORT_TAKEN`. */
  async listen(served: NonNullable<BlobStore["served"]>): Promise<{ port: number; certificate: string }> {
    const listening = await this.listenIn(this.work, served);
    this.served = { ...served, port: listening.port };
    return listening;
  }

  /** Copies an upload's chunks from another node's store. */
  copy(...order: Parameters<StoreProcessApi["copy"]>): Promise<void> {
    return this.work.copy(...order);
  }

  /** Uploads chunks as one object to a consumer's bucket. */
  push(...order: Parameters<StoreProcessApi["push"]>): Promise<void> {
    return this.work.push(...order);
  }

  /** Downloads adjacent chunks from an object in a consumer's bucket, and stores them. */
  pull(...order: Parameters<StoreProcessApi["pull"]>): Promise<void> {
    return this.work.pull(...order);
  }

  /** Returns a TLS server name (SNI) that routes one consumer connection from the HTTPS port to a pod agent's `HOST:PORT`. */
  route(consumer: string, address: string): Promise<string> {
    return this.work.route({ consumer, address });
  }

  /** Returns the interface through which a cluster driver transfers chunks to and from pods. */
  forPods({ known = [], arriving = "", trees = "", onMoved }: PodTransferOptions): ChunkStorage {
    const reported = async <Result>(move: (transfer: number) => Promise<Result>): Promise<Result> => {
      const transfer = ++this.lastTransfer;
      this.transfers.set(transfer, onMoved);
      return move(transfer).finally(() => this.transfers.delete(transfer));
    };
    const plane: ChunkDataPlane = {
      known: async () => [...(await this.partsOf([...known, arriving])).keys()],
      sizes: (names) => callInBatches(names, (page) => this.work.sizes(page)),
      noteProgress: () => onMoved([]),
      send: (pod, names, signal) =>
        reported(async (transfer) => {
          await callInBatches(names, (page) =>
            this.work.send({ transfer, pod, names: page }, signal).then(() => []),
          );
        }),
      receive: (pod, requested, signal) =>
        reported((transfer) =>
          this.work.receive({ transfer, pod, wish: requested, known, arriving, trees }, signal),
        ),
    };
    return {
      plane,
      has: async (name) => (await this.lacks([name])).length === 0,
      read: async (name) => {
        const bytes = await this.read(name);
        onMoved([{ name, size: bytes.length }]);
        return bytes;
      },
      put: async (name, bytes) => {
        await this.put(arriving, name, bytes);
        onMoved([{ name, size: bytes.length }]);
      },
    };
  }

  private get minFreeBytes(): number {
    return this.options.minFreeBytes ?? 64 * 2 ** 20;
  }

  private listenIn(work: StoreProcessApi, { host, port }: { host: string; port: number }) {
    return work.listen({ host, port, secret: this.secret.toString("base64") });
  }

  private get work(): StoreProcessApi {
    if (this.process !== undefined) return this.process.work;
    const { program, dir, onProblem = () => undefined } = this.options;
    const process = new StoreProcess(program, dir, this.minFreeBytes, {
      grant: async (request) => this.served?.grant(request) ?? { pin: "", bytes: 0 },
      counted: async (bytes) => this.served?.counted(bytes),
      moved: async ({ transfer, parts }) => this.transfers.get(transfer)?.(parts),
      downloading: async ({ transfer, ...call }) => (await this.downloads.get(transfer)?.(call)) ?? null,
      failed: async (words) => onProblem(words),
    });
    this.process = process;
    void process.ended.then(({ message }) => {
      if (this.isClosed) return;
      this.process = undefined; // The next call restarts the process.
      onProblem(message);
    });
    if (this.served !== undefined)
      this.listenIn(process.work, this.served).catch((error: Error) => onProblem(error.message));
    return process.work;
  }
}

/** Calls `ask` on batches of `names`, and joins the results. It makes one call even if `names` is empty. */
async function callInBatches<Item>(
  names: readonly Digest[],
  ask: (page: readonly Digest[]) => Promise<Item[]>,
): Promise<Item[]> {
  const answers: Item[][] = [];
  for (let at = 0; at === 0 || at < names.length; at += DIGESTS_PER_CALL)
    answers.push(await ask(names.slice(at, at + DIGESTS_PER_CALL)));
  return answers.flat();
}
