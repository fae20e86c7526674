import { randomBytes, randomUUID } from "node:crypto";
import { readFile, rm, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { DekuperError, type Digest } from "@dekuper/protocol";
import type { DataPlane, Parts } from "../cluster/driver.ts";
import { diskError } from "../journal/database.ts";
import {
  type Pin,
  type Scope,
  type StoredPart,
  StoreProcess,
  type StoreRequests,
  type StoreWork,
} from "./store-process.ts";

export interface BlobStoreOptions {
  readonly dir: string;
  /** Path of the program `internet`. */
  readonly program: string;
  /** What no part may take of the disk, so that journal and logs have room, in bytes [64 MiB]. */
  readonly minFreeBytes?: number | undefined;
  readonly onProblem?: ((words: string) => void) | undefined;
}

/** Where a snapshot's parts go, and who hears of parts that move. */
export interface Traffic {
  /** Prefixes of the pins whose parts a pod need not send. */
  readonly known?: readonly string[];
  /** The pin of new parts. An interrupted snapshot need not send them again. */
  readonly arriving?: string;
  /** This and its root are the pin of a whole tree. */
  readonly trees?: string;
  readonly onMoved: (parts: readonly StoredPart[]) => void;
}

/** Number of names in one call. It bounds the time for which the daemon's thread does nothing else. */
const PAGE = 8_192;

/** Starts the store. Throws `COMPONENT_FAILED` if its program does not run. */
export async function createBlobStore(options: BlobStoreOptions): Promise<BlobStore> {
  const store = new BlobStore(options);
  await store.lacks([]);
  return store;
}

/**
 * Sealed parts on disk, named by the sha-256 of their bytes. A part stays as long as a pin has it: see `pins.ts`. A program of its own
 * keeps and moves them, and is started again if it ends.
 */
export class BlobStore {
  /** Folder for files that `adopt` will take. Files from before a crash are deleted. */
  readonly inbox: string;
  /** The keys of all tickets follow from it. */
  readonly secret: Buffer = randomBytes(32);
  private readonly options: BlobStoreOptions;
  private readonly transfers = new Map<number, Traffic["onMoved"]>();
  private lastTransfer = 0;
  private process: StoreProcess | undefined;
  private served: (Pick<StoreRequests, "grant" | "counted"> & { host: string; port: number }) | undefined;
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

  /** Reads a part that a pin of the scope has. Throws `BLOB_NOT_FOUND`. */
  async read(name: Digest, scope: Scope = {}): Promise<Uint8Array> {
    return readFile(await this.work.find({ ...scope, name })).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOENT") throw error;
      throw new DekuperError("BLOB_NOT_FOUND", `This node does not have the part ${name} any more.`);
    });
  }

  /** Returns the parts that are not here. */
  lacks(names: readonly Digest[]): Promise<Digest[]> {
    return inPages(names, (page) => this.work.lacks({ names: page }));
  }

  /** Stores a part in a pin. Throws `BLOB_CORRUPT` if the name is wrong, or `DISK_FULL`. */
  async put(pin: string, name: Digest, bytes: Uint8Array): Promise<void> {
    await this.requireDisk(bytes.length, this.minFreeBytes);
    const file = join(this.inbox, randomUUID());
    try {
      await writeFile(file, bytes, { flag: "wx", mode: 0o600 });
      await this.adopt(pin, name, file);
    } catch (error) {
      await rm(file, { force: true });
      throw diskError(error);
    }
  }

  /** `put` for a file of the inbox. */
  adopt(pin: string, name: Digest, file: string): Promise<void> {
    return this.work.adopt({ pin, name, file });
  }

  /** Adds to a pin those of the parts that are here, and all of the pins with the prefixes `from`. Returns the missing parts. */
  add(pin: string, names: readonly Digest[], from: readonly string[] = []): Promise<Digest[]> {
    return inPages(names, (page) => this.work.add({ pin, names: page, from }));
  }

  /** Adds to a pin those parts of the pins with the prefixes `from` that are sealed under a salt. */
  addSalted(pin: string, from: readonly string[], salt: Digest): Promise<void> {
    return this.work.salted({ pin, from, salt });
  }

  /** Takes parts out of a pin. */
  async remove(pin: string, names: readonly Digest[]): Promise<void> {
    await inPages(names, (page) => this.work.remove({ pin, names: page }).then(() => []));
  }

  /** Removes pins. When it resolves, the parts that no other pin has are deleted. */
  async drop(pins: readonly (Pin | string)[]): Promise<void> {
    if (pins.length > 0) await this.work.drop(pins.map((pin) => (typeof pin === "string" ? pin : pin.name)));
  }

  pins(prefix: string, suffix = ""): Promise<Pin[]> {
    return this.work.pins({ prefix, suffix });
  }

  /** Returns parts of a pin, in the order in which they came. */
  page(pin: string, offset: number, limit: number = PAGE): Promise<StoredPart[]> {
    return this.work.page({ pin, offset, limit });
  }

  /** Returns the sizes of all parts of the pins with these prefixes. */
  async partsOf(prefixes: readonly string[]): Promise<Map<Digest, number>> {
    const sizes = new Map<Digest, number>();
    for (const prefix of prefixes)
      for (const pin of await this.pins(prefix))
        for (let offset = 0; offset < pin.parts; offset += PAGE)
          for (const { name, size } of await this.page(pin.name, offset)) sizes.set(name, size);
    return sizes;
  }

  /** Returns the bytes of the pins with these prefixes. With `isAlone`, only those that no other pin has. */
  bytesOf(prefixes: readonly string[], isAlone = false): Promise<number> {
    return this.work.bytes({ from: prefixes, isAlone });
  }

  /** Makes the pins with a prefix survive a power cut. Without that, they survive only the end of a process. */
  sync(prefix: string): Promise<void> {
    return this.work.sync({ prefix });
  }

  async freeBytes(): Promise<number> {
    const { bavail, bsize } = await statfs(this.options.dir);
    return bavail * bsize;
  }

  /** Throws `DISK_FULL` unless the disk has room for so many more bytes beside `spare` ones. */
  async requireDisk(size: number, spare: number): Promise<void> {
    if ((await this.freeBytes()) - size < spare)
      throw new DekuperError("DISK_FULL", "The node's disk is nearly full.");
  }

  /** Serves parts over HTTPS. Throws `PORT_TAKEN`. */
  async listen(served: NonNullable<BlobStore["served"]>): Promise<{ port: number; certificate: string }> {
    const listening = await this.listenIn(this.work, served);
    this.served = { ...served, port: listening.port };
    return listening;
  }

  /** Gets the parts of an upload from another node's store. */
  copy(...order: Parameters<StoreWork["copy"]>): Promise<void> {
    return this.work.copy(...order);
  }

  /** Writes parts into a file of a consumer's bucket. */
  push(...order: Parameters<StoreWork["push"]>): Promise<void> {
    return this.work.push(...order);
  }

  /** Stores a part from such a file. */
  pull(...order: Parameters<StoreWork["pull"]>): Promise<void> {
    return this.work.pull(...order);
  }

  /** Returns a TLS server name that leads one connection of a consumer from the HTTPS port to an agent's `HOST:PORT`. */
  route(consumer: string, address: string): Promise<string> {
    return this.work.route({ consumer, address });
  }

  /** Returns the store as a driver uses it. */
  forPods({ known = [], arriving = "", trees = "", onMoved }: Traffic): Parts {
    const reported = async <Result>(move: (transfer: number) => Promise<Result>): Promise<Result> => {
      const transfer = ++this.lastTransfer;
      this.transfers.set(transfer, onMoved);
      return move(transfer).finally(() => this.transfers.delete(transfer));
    };
    const plane: DataPlane = {
      known: async () => [...(await this.partsOf([...known, arriving])).keys()],
      send: (pod, names, signal) =>
        reported(async (transfer) => {
          await inPages(names, (page) =>
            this.work.send({ transfer, pod, names: page }, signal).then(() => []),
          );
        }),
      receive: (pod, wish, signal) =>
        reported((transfer) => this.work.receive({ transfer, pod, wish, known, arriving, trees }, signal)),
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

  private listenIn(work: StoreWork, { host, port }: { host: string; port: number }) {
    return work.listen({ host, port, secret: this.secret.toString("base64") });
  }

  private get work(): StoreWork {
    if (this.process !== undefined) return this.process.work;
    const { program, dir, onProblem = () => undefined } = this.options;
    const process = new StoreProcess(program, dir, this.minFreeBytes, {
      grant: async (request) => this.served?.grant(request) ?? { pin: "", bytes: 0 },
      counted: async (bytes) => this.served?.counted(bytes),
      moved: async ({ transfer, parts }) => this.transfers.get(transfer)?.(parts),
      failed: async (words) => onProblem(words),
    });
    this.process = process;
    void process.ended.then(({ message }) => {
      if (this.isClosed) return;
      this.process = undefined; // the next call starts it again
      onProblem(message);
    });
    if (this.served !== undefined)
      this.listenIn(process.work, this.served).catch((error: Error) => onProblem(error.message));
    return process.work;
  }
}

/** Asks at least once, also without names. */
async function inPages(
  names: readonly Digest[],
  ask: (page: readonly Digest[]) => Promise<Digest[]>,
): Promise<Digest[]> {
  const answers: Digest[][] = [];
  for (let at = 0; at === 0 || at < names.length; at += PAGE)
    answers.push(await ask(names.slice(at, at + PAGE)));
  return answers.flat();
}
