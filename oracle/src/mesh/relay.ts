import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { DekuperError, lacksFeatures, missingFeatures, tryParseJson } from "@dekuper/protocol";
import {
  NEEDED_FEATURES,
  type RelayConnection,
  type RelayLease,
  type RelayMeasurement,
  relayMessageSchema,
} from "./relay-messages.ts";

export interface MeshRelayOptions {
  /** Path of the program `internet`. */
  readonly program: string;
  /** Default: every address of this machine. */
  readonly host?: string | undefined;
  /** 0: any free one. */
  readonly port: number;
  /** Whether it may dial private addresses. Other nodes announce what they like, so this is only for local networks. */
  readonly isLocalNetwork: boolean;
  /** Called with the links of a lease after each change, and with none when the process has ended. */
  readonly onLinks: (lease: string, links: readonly RelayConnection[]) => void;
  readonly onProblem: (fields: object) => void;
}

const MEASURE_MS = 60_000;
const FIRST_PAUSE_MS = 250;
const LAST_PAUSE_MS = 15_000;
/** Maximum length of the program's last error output, in characters. */
const MAX_WORDS = 500;

/**
 * The process that moves the bytes between this provider's workers and those of others. If it ends, it is
 * started again, and told about all leases. It ends with the daemon, even if that is killed, because its
 * stdin closes.
 */
export class MeshRelay {
  /** The TCP port on which it listens. */
  port: number;
  private readonly options: MeshRelayOptions;
  private readonly leases = new Map<string, RelayLease>();
  private readonly measuring = new Map<number, PromiseWithResolvers<RelayMeasurement>>();
  private readonly ended = new AbortController();
  private process: ChildProcessWithoutNullStreams | undefined;
  private running: Promise<void> | undefined;
  private pause = FIRST_PAUSE_MS;
  private lastId = 0;

  constructor(options: MeshRelayOptions) {
    this.options = options;
    this.port = options.port;
  }

  /** The process id, for tests. */
  get pid(): number | undefined {
    return this.process?.pid;
  }

  /** Resolves when the door listens. Throws `PORT_TAKEN` with the program's error message, or `VERSION_UNSUPPORTED`. */
  async start(): Promise<void> {
    const { promise: listening, resolve, reject } = Promise.withResolvers<readonly string[]>();
    const first = this.run(resolve);
    void first.then((words) =>
      reject(new DekuperError("PORT_TAKEN", `links: nothing can listen on port ${this.port}: ${words}`)),
    );
    const missing = missingFeatures(NEEDED_FEATURES, await listening);
    if (missing.length > 0) {
      this.process?.kill();
      throw lacksFeatures(
        "mesh relay",
        missing,
        "Remove `links.program`, or name the program of this release.",
      );
    }
    this.running = this.keepRunning(first);
  }

  async stop(): Promise<void> {
    this.ended.abort();
    this.process?.kill();
    await this.running;
  }

  /** Tells the door about a lease and the sites to connect it with. Does nothing if the door knows that already. */
  set(name: string, lease: RelayLease): void {
    if (JSON.stringify(this.leases.get(name)) === JSON.stringify(lease)) return;
    this.leases.set(name, lease);
    this.write({ lease: name, ...lease });
  }

  /** Closes all connections of a lease. */
  close(name: string): void {
    if (this.leases.delete(name)) this.write({ lease: name, pods: {} });
  }

  /** Measures the connection to another door. Throws `PEER_UNREACHABLE` with the reason, or `TIMED_OUT`. */
  async measure(door: readonly string[]): Promise<RelayMeasurement> {
    const id = ++this.lastId;
    const waiter = Promise.withResolvers<RelayMeasurement>();
    const giveUp = () => waiter.reject(new DekuperError("TIMED_OUT", "The measurement takes too long."));
    const timer = setTimeout(giveUp, MEASURE_MS);
    this.measuring.set(id, waiter);
    try {
      this.write({ measure: door, id });
      return await waiter.promise;
    } finally {
      clearTimeout(timer);
      this.measuring.delete(id);
    }
  }

  private async keepRunning(first: Promise<string>): Promise<void> {
    const { signal } = this.ended;
    for (let run = first; ; run = this.run(() => undefined)) {
      const words = await run;
      for (const { reject } of this.measuring.values())
        reject(new DekuperError("PEER_UNREACHABLE", "The measurement broke off."));
      if (signal.aborted) return;
      for (const name of this.leases.keys()) this.options.onLinks(name, []);
      this.options.onProblem({ words, retryInMs: this.pause });
      await sleep(this.pause, undefined, { signal }).catch(() => undefined);
      if (signal.aborted) return;
      this.pause = Math.min(LAST_PAUSE_MS, 2 * this.pause);
    }
  }

  /** Runs the process until it ends. Returns its last error output. */
  private async run(onListening: (features: readonly string[]) => void): Promise<string> {
    const { program, host = "", isLocalNetwork } = this.options;
    const address = host.includes(":") ? `[${host}]` : host;
    const words = ["door", ...(isLocalNetwork ? ["--private"] : []), "--listen", `${address}:${this.port}`];
    const child = spawn(program, words, { env: {} }); // the daemon's own environment may hold secrets
    this.process = child;
    let lastWords = "";
    child.once("error", (error) => {
      lastWords = error.message;
    });
    child.stdin.on("error", () => undefined); // it has ended
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      lastWords = (lastWords + text).slice(-MAX_WORDS);
    });
    createInterface({ input: child.stdout }).on("line", (line) => this.hear(line, onListening));
    await once(child, "close").catch(() => undefined);
    return lastWords.trim();
  }

  private hear(text: string, onListening: (features: readonly string[]) => void): void {
    const { data: line } = relayMessageSchema.safeParse(tryParseJson(text));
    if (line === undefined) this.options.onProblem({ unreadable: text.slice(0, MAX_WORDS) });
    else if ("port" in line) {
      this.port = line.port;
      this.pause = FIRST_PAUSE_MS;
      for (const [name, lease] of this.leases) this.write({ lease: name, ...lease });
      onListening(line.features);
    } else if ("links" in line) this.options.onLinks(line.lease, line.links);
    else if ("error" in line)
      this.measuring.get(line.id)?.reject(new DekuperError("PEER_UNREACHABLE", line.error));
    else this.measuring.get(line.id)?.resolve(line);
  }

  private write(line: object): void {
    this.process?.stdin.write(`${JSON.stringify(line)}\n`);
  }
}
