import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { DekuperError, PROTOCOL, tryParseJson } from "@dekuper/protocol";
import type { DialPolicy } from "../guard/policy.ts";
import {
  type RelayConnection,
  type RelayLease,
  type RelayMeasurement,
  relayMessageSchema,
} from "./relay-messages.ts";

export interface MeshRelayOptions {
  /** Path to the `internet` executable, which implements the relay. */
  readonly program: string;
  /** The address to listen on. Defaults to all interfaces. */
  readonly host?: string | undefined;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  readonly dialPolicy: DialPolicy;
  /** Called with a lease's connections whenever they change, and with an empty list when the process exits. */
  readonly onLinks: (lease: string, links: readonly RelayConnection[]) => void;
  readonly onProblem: (fields: object) => void;
}

const MEASURE_TIMEOUT_MS = 60_000;
const MIN_RESTART_DELAY_MS = 250;
const MAX_RESTART_DELAY_MS = 15_000;
/** How many characters of the relay's output to keep for error messages. */
const MAX_ERROR_LENGTH = 500;

/**
 * Manages the child process that carries traffic between this provider's workers and those of other providers. If the
 * process exits, it is restarted and sent all leases again. It never outlives the daemon, even a killed one, because it
 * exits when its stdin closes.
 */
export class MeshRelay {
  /** The TCP port that the relay listens on. */
  port: number;
  private readonly options: MeshRelayOptions;
  private readonly leases = new Map<string, RelayLease>();
  private readonly measuring = new Map<number, PromiseWithResolvers<RelayMeasurement>>();
  private readonly ended = new AbortController();
  private process: ChildProcessWithoutNullStreams | undefined;
  private running: Promise<void> | undefined;
  private pause = MIN_RESTART_DELAY_MS;
  private lastId = 0;

  constructor(options: MeshRelayOptions) {
    this.options = options;
    this.port = options.port;
  }

  /** The process id, for tests. */
  get pid(): number | undefined {
    return this.process?.pid;
  }

  /** Resolves once the relay is listening. Throws `PORT_TAKEN` with the relay's error message, or `VERSION_UNSUPPORTED`. */
  async start(): Promise<void> {
    const { promise: listening, resolve, reject } = Promise.withResolvers<number | undefined>();
    const first = this.run(resolve);
    void first.then((words) =>
      reject(new DekuperError("PORT_TAKEN", `links: nothing can listen on port ${this.port}: ${words}`)),
    );
    if ((await listening) !== PROTOCOL) {
      this.process?.kill();
      throw new DekuperError("VERSION_UNSUPPORTED", `The mesh relay does not speak protocol ${PROTOCOL}.`, {
        hint: "Remove `links.program`, or name the program of this release.",
      });
    }
    this.running = this.keepRunning(first);
  }

  async stop(): Promise<void> {
    this.ended.abort();
    this.process?.kill();
    await this.running;
  }

  /** Sends the relay a lease and the sites to connect it to. Does nothing if they are unchanged. */
  set(name: string, lease: RelayLease): void {
    if (JSON.stringify(this.leases.get(name)) === JSON.stringify(lease)) return;
    this.leases.set(name, lease);
    this.write({ lease: name, ...lease });
  }

  /** Closes all connections of a lease. */
  close(name: string): void {
    if (this.leases.delete(name)) this.write({ lease: name, pods: {} });
  }

  /** Measures the connection to another relay. Throws `PEER_UNREACHABLE` with the reason, or `TIMED_OUT`. */
  async measure(door: readonly string[]): Promise<RelayMeasurement> {
    const id = ++this.lastId;
    const waiter = Promise.withResolvers<RelayMeasurement>();
    const giveUp = () => waiter.reject(new DekuperError("TIMED_OUT", "The measurement takes too long."));
    const timer = setTimeout(giveUp, MEASURE_TIMEOUT_MS);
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
      this.pause = Math.min(MAX_RESTART_DELAY_MS, 2 * this.pause);
    }
  }

  /** Runs the process until it exits, and returns the tail of its stderr. */
  private async run(onListening: (protocol: number | undefined) => void): Promise<string> {
    const { program, host = "", dialPolicy } = this.options;
    const address = host.includes(":") ? `[${host}]` : host;
    const words = [
      "door",
      ...(dialPolicy.isLocalNetwork ? ["--private"] : []),
      "--listen",
      `${address}:${this.port}`,
    ];
    const child = spawn(program, words, { env: {} as NodeJS.ProcessEnv }); // the daemon's own environment may hold secrets
    this.process = child;
    let lastError = "";
    child.once("error", (error) => {
      lastError = error.message;
    });
    child.stdin.on("error", () => undefined); // the process has already exited
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      lastError = (lastError + text).slice(-MAX_ERROR_LENGTH);
    });
    createInterface({ input: child.stdout }).on("line", (line) => this.hear(line, onListening));
    await once(child, "close").catch(() => undefined);
    return lastError.trim();
  }

  private hear(text: string, onListening: (protocol: number | undefined) => void): void {
    const { data: line } = relayMessageSchema.safeParse(tryParseJson(text));
    if (line === undefined) this.options.onProblem({ unreadable: text.slice(0, MAX_ERROR_LENGTH) });
    else if ("port" in line) {
      this.port = line.port;
      this.pause = MIN_RESTART_DELAY_MS;
      for (const [name, lease] of this.leases) this.write({ lease: name, ...lease });
      onListening(line.protocol);
    } else if ("links" in line) this.options.onLinks(line.lease, line.links);
    else if ("error" in line)
      this.measuring.get(line.id)?.reject(new DekuperError("PEER_UNREACHABLE", line.error));
    else this.measuring.get(line.id)?.resolve(line);
  }

  private write(line: object): void {
    this.process?.stdin.write(`${JSON.stringify({ ...line, rules: this.options.dialPolicy.meshRules() })}\n`);
  }
}
