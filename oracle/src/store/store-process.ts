import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { getCACertificates } from "node:tls";
import { DekuperError, type Digest } from "@dekuper/protocol";
import { proxyEnvOf } from "@dekuper/protocol/node";
import type { PodWay } from "../cluster/driver.ts";
import { type CallPort, connectCalls } from "./calls.ts";

/**
 * A named set of chunks that the store retains. Times are in Unix milliseconds. `readAt` is 0 if the pin has not been read
 * since the store started.
 */
export interface Pin {
  readonly name: string;
  readonly parts: number;
  readonly bytes: number;
  readonly changedAt: number;
  readonly readAt: number;
}

export interface StoredPart {
  readonly name: Digest;
  /** The chunk's encrypted size, in bytes. */
  readonly size: number;
}

/** Selects pins by the prefix and suffix of their names. */
export interface Scope {
  readonly prefix?: string;
  readonly suffix?: string;
}

/** The lease for which a consumer uploads chunks. `rank` is the only worker that needs them, or -1 for all workers. */
export interface Upload {
  readonly consumer: string;
  readonly taskId: string;
  readonly index: number;
  readonly rank: number;
}

/** Permission for an upload to store up to `bytes` under a pin. */
export interface Grant {
  readonly pin: string;
  readonly bytes: number;
}

type Call<Request, Answer = undefined> = (request: Request, signal?: AbortSignal) => Promise<Answer>;
type Names = readonly Digest[];
/** A URL supplied by a consumer, and the provider's own addresses, which the request must not reach. */
type Link = { url: string; own: readonly string[] };

/** The functions that the daemon can call on the store process. See agent/internal/store/README.md. */
export type StoreWork = {
  adopt: Call<{ pin: string; name: Digest; file: string }>;
  find: Call<Scope & { name: Digest }, string>;
  lacks: Call<{ names: Names }, Digest[]>;
  add: Call<{ pin: string; names: Names; from: readonly string[] }, Digest[]>;
  salted: Call<{ pin: string; from: readonly string[]; salt: Digest }>;
  remove: Call<{ pin: string; names: Names }>;
  drop: Call<readonly string[]>;
  pins: Call<Scope, Pin[]>;
  page: Call<{ pin: string; offset: number; limit: number }, StoredPart[]>;
  bytes: Call<{ from: readonly string[]; isAlone: boolean }, number>;
  sync: Call<Scope>;
  listen: Call<{ host: string; port: number; secret: string }, { port: number; certificate: string }>;
  send: Call<{ transfer: number; pod: PodWay; names: Names }>;
  receive: Call<
    {
      transfer: number;
      pod: PodWay;
      wish: object;
      known: readonly string[];
      arriving: string;
      trees: string;
    },
    { root: Digest; size: number } | undefined
  >;
  copy: Call<{ upload: Upload; names: Names; from: object }>;
  push: Call<Link & { headers: Readonly<Record<string, string>>; names: Names }>;
  pull: Call<Link & { pin: string; name: Digest; offset: number; size: number }>;
  route: Call<{ consumer: string; address: string }, string>;
};

/** The functions that the store process can call on the daemon. */
export type StoreRequests = {
  grant(request: { readonly upload: Upload; readonly size: number }): Promise<Grant>;
  moved(request: { readonly transfer: number; readonly parts: readonly StoredPart[] }): Promise<void>;
  counted(request: Readonly<Record<"received" | "sent" | "relayed", number>>): Promise<void>;
  failed(words: string): Promise<void>;
};

/** Maximum number of characters of the process's stderr to keep for the error message. */
const MOST_WORDS = 500;

/** The chunk store's child process, `internet store`. It exits when its stdin closes, so it never outlives the daemon. */
export class StoreProcess {
  readonly work: StoreWork;
  /** Resolves when the process exits, with the error that all further calls fail with. */
  readonly ended: Promise<DekuperError>;
  private readonly child: ChildProcessWithoutNullStreams;

  constructor(program: string, dir: string, minFreeBytes: number, own: StoreRequests) {
    // Pass only the proxy variables, because the daemon's environment may contain secrets.
    const child = spawn(program, ["store", dir, `${minFreeBytes}`], {
      env: { ...proxyEnvOf() } as NodeJS.ProcessEnv,
    });
    this.child = child;
    let words = "";
    child.stdin.on("error", () => undefined); // The process has exited, which `ended` reports.
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      words = (words + text).slice(0, MOST_WORDS);
    });
    const gone = new AbortController();
    this.ended = once(child, "close")
      .then(([code, signal]) => words.trim() || `${signal ?? `exit code ${code}`}`)
      .catch((error: Error) => error.message)
      .then((why) => {
        const error = new DekuperError("COMPONENT_FAILED", `The chunk store ${program} has ended: ${why}`, {
          retryable: true,
          hint: "It needs Linux, and the program of this release. `links.program` names it.",
        });
        gone.abort(error);
        return error;
      });
    const lines = createInterface({ input: child.stdout });
    const port: CallPort = {
      on: (_, listener) => lines.on("line", (line) => listener(JSON.parse(line))),
      postMessage: (message) => void child.stdin.write(`${JSON.stringify(message)}\n`),
    };
    this.work = connectCalls<StoreWork>(
      port,
      { ...own, authorities: async () => getCACertificates() },
      gone.signal,
    );
  }

  get pid(): number | undefined {
    return this.child.pid;
  }

  async stop(): Promise<void> {
    this.child.stdin.end();
    await this.ended;
  }
}
