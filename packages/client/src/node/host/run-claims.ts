/**
 * Says which process supervises which run. Each supervising process has one file, to which it appends the ids that it claims and
 * releases, so that ten thousand claims cost no more files than one. As with a lock, a process writes its claim first and then looks
 * for others, and the claims of a process that has ended count for nothing.
 */

import { randomUUID } from "node:crypto";
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { tryParseJson } from "@dekuper/protocol";
import { identify, isAlive, type LockHolder, writeFileAtomically } from "@dekuper/protocol/host";
import type { ReleaseLock } from "../../run/host.ts";

const SUFFIX = ".claims";
/** After a collision, both processes wait for a random time of up to this many milliseconds. */
const MAX_PAUSE_MS = 50;
/** How soon to repeat a write that a full disk has refused, in milliseconds. */
const RETRY_DELAY_MS = 1_000;
/** Outside Linux, asking whether a process lives starts a program. A dead one may count as alive for this long, in milliseconds. */
const ALIVE_FOR_MS = process.platform === "linux" ? 0 : 1_000;

/** What has been read of one file: its first line names the holder, and each other line is `+ID` or `-ID`. */
interface ClaimFile {
  holder?: LockHolder | undefined;
  readonly ids: Set<string>;
  bytes: number;
  seenAliveAt: number;
}

export class RunClaims {
  readonly #folder: string;
  readonly #logFile: string | undefined;
  readonly #others = new Map<string, ClaimFile>();
  readonly #own = new Set<string>();
  #self: LockHolder | undefined;
  #name: string | undefined;
  #unwritten = "";
  #isFresh = false;

  /** `logFile` is the log of this process, if it runs in the background. */
  constructor(folder: string, logFile?: string) {
    this.#folder = folder;
    this.#logFile = logFile;
  }

  /** Returns undefined if the run has a supervisor already. */
  async claim(id: string): Promise<ReleaseLock | undefined> {
    this.#refresh();
    for (; this.holderOf(id) === undefined; await sleep(Math.random() * MAX_PAUSE_MS)) {
      this.#append(`+${id}\n`);
      this.#own.add(id);
      this.#refresh();
      let isHeld = true;
      const release = (): void => {
        if (isHeld) this.#release(id);
        isHeld = false;
      };
      if (this.#otherHolderOf(id) === undefined) return release;
      release();
    }
    return undefined;
  }

  holderOf(id: string): LockHolder | undefined {
    if (this.#own.has(id)) return this.#self;
    if (!this.#isFresh) this.#refresh();
    return this.#otherHolderOf(id);
  }

  /** Returns the other processes that supervise a run. */
  holders(): LockHolder[] {
    this.#refresh();
    return [...this.#others.values()].flatMap(({ holder }) => holder ?? []);
  }

  #otherHolderOf(id: string): LockHolder | undefined {
    return [...this.#others.values()].find(({ ids }) => ids.has(id))?.holder;
  }

  #release(id: string): void {
    this.#own.delete(id);
    this.#unwritten += `-${id}\n`;
    this.#flush();
  }

  #flush(): void {
    if (this.#name === undefined) return;
    try {
      if (this.#own.size > 0) this.#append("");
      else {
        rmSync(join(this.#folder, this.#name), { force: true });
        [this.#name, this.#unwritten] = [undefined, ""];
      }
    } catch {
      setTimeout(() => this.#flush(), RETRY_DELAY_MS).unref();
    }
  }

  #append(line: string): void {
    if (this.#name === undefined) {
      const name = `${randomUUID()}${SUFFIX}`;
      this.#self ??= { ...(identify(process.pid) as LockHolder), logFile: this.#logFile };
      mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
      writeFileAtomically(join(this.#folder, name), `${JSON.stringify(this.#self)}\n`, { flush: false });
      this.#name = name;
    }
    try {
      appendFileSync(join(this.#folder, this.#name), this.#unwritten + line);
      this.#unwritten = "";
    } catch (error) {
      this.#unwritten = `\n${this.#unwritten}`; // a full disk may have cut a line off
      throw error;
    }
  }

  /** Reads what the other processes have appended, and deletes the files of dead ones. */
  #refresh(): void {
    const names = new Set(
      orNothing(() => readdirSync(this.#folder))?.filter((name) => name.endsWith(SUFFIX)),
    );
    names.delete(this.#name ?? "");
    for (const name of this.#others.keys()) if (!names.has(name)) this.#others.delete(name);
    for (const name of names) {
      const [path, now] = [join(this.#folder, name), performance.now()];
      const file = this.#others.get(name) ?? { ids: new Set<string>(), bytes: 0, seenAliveAt: -Infinity };
      this.#others.set(name, file);
      if (orNothing(() => readNewLines(path, file)) === undefined) this.#others.delete(name);
      else if (now - file.seenAliveAt < ALIVE_FOR_MS) continue;
      else if (file.holder !== undefined && isAlive(file.holder)) file.seenAliveAt = now;
      else {
        this.#others.delete(name);
        orNothing(() => rmSync(path));
      }
    }
    // A list asks for all its runs at once, and gets one reading.
    this.#isFresh = true;
    queueMicrotask(() => {
      this.#isFresh = false;
    });
  }
}

function readNewLines(path: string, file: ClaimFile): ClaimFile {
  const added = Buffer.alloc(statSync(path).size - file.bytes);
  if (added.length === 0) return file;
  const descriptor = openSync(path, "r");
  try {
    readSync(descriptor, added, 0, added.length, file.bytes);
  } finally {
    closeSync(descriptor);
  }
  const whole = added.subarray(0, added.lastIndexOf("\n") + 1);
  for (const line of whole.toString().split("\n"))
    if (line.startsWith("+")) file.ids.add(line.slice(1));
    else if (line.startsWith("-")) file.ids.delete(line.slice(1));
    else file.holder ??= tryParseJson<LockHolder>(line);
  file.bytes += whole.length;
  return file;
}

/** A file may vanish at any moment, or belong to another user. */
function orNothing<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
