import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { getCACertificates } from "node:tls";
import { DekuperError, type Digest } from "@dekuper/protocol";
import { proxyEnvOf } from "@dekuper/protocol/node";
import type { PodEndpoint } from "../../cluster/driver.ts";
import { connectRemoteCalls, type RemoteCallPort } from "./calls.ts";
import type {
  DownloadCall,
  DownloadRequest,
  ListingPage,
  SourceAccess,
  SourceFailure,
} from "./download-calls.ts";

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

export interface StoredChunk {
  readonly name: Digest;
  /** The chunk's encrypted size, in bytes. */
  readonly size: number;
}

/** Selects pins by the prefix and suffix of their names. */
export interface PinFilter {
  readonly prefix?: string;
  readonly suffix?: string;
}

/** The lease for which a consumer uploads chunks. `rank` is the only worker that needs them, or -1 for all workers. */
export interface UploadTarget {
  readonly consumer: string;
  readonly taskId: string;
  readonly index: number;
  readonly rank: number;
}

/** Permission for an upload to store up to `bytes` under a pin. */
export interface UploadGrant {
  readonly pin: string;
  readonly bytes: number;
}

type StoreMethod<Request, Answer = undefined> = (request: Request, signal?: AbortSignal) => Promise<Answer>;
type ChunkDigests = readonly Digest[];
/** A URL supplied by a consumer, and the provider's own addresses, which the request must not reach. */
type RestrictedUrl = { url: string; own: readonly string[] };

/** The functions that the daemon can call on the store process. See agent/internal/store/README.md. */
export type StoreProcessApi = {
  adopt: StoreMethod<{ pin: string; name: Digest; file: string }>;
  find: StoreMethod<PinFilter & { name: Digest }, string>;
  lacks: StoreMethod<{ names: ChunkDigests }, Digest[]>;
  sizes: StoreMethod<ChunkDigests, number[]>;
  add: StoreMethod<{ pin: string; names: ChunkDigests; from: readonly string[] }, Digest[]>;
  salted: StoreMethod<{ pin: string; from: readonly string[]; salt: Digest }>;
  remove: StoreMethod<{ pin: string; names: ChunkDigests }>;
  drop: StoreMethod<readonly string[]>;
  pins: StoreMethod<PinFilter, Pin[]>;
  page: StoreMethod<{ pin: string; offset: number; limit: number }, StoredChunk[]>;
  bytes: StoreMethod<{ from: readonly string[]; isAlone: boolean }, number>;
  sync: StoreMethod<PinFilter>;
  listing: StoreMethod<SourceAccess & { url: string }, ListingPage | SourceFailure>;
  download: StoreMethod<DownloadRequest & { transfer: number }, { unfit?: string }>;
  listen: StoreMethod<{ host: string; port: number; secret: string }, { port: number; certificate: string }>;
  send: StoreMethod<{ transfer: number; pod: PodEndpoint; names: ChunkDigests }>;
  receive: StoreMethod<
    {
      transfer: number;
      pod: PodEndpoint;
      wish: object;
      known: readonly string[];
      arriving: string;
      trees: string;
    },
    { root: Digest; size: number } | undefined
  >;
  copy: StoreMethod<{ upload: UploadTarget; names: ChunkDigests; from: object }>;
  push: StoreMethod<RestrictedUrl & { headers: Readonly<Record<string, string>>; names: ChunkDigests }>;
  pull: StoreMethod<RestrictedUrl & { pin: string; offset: number; parts: readonly StoredChunk[] }>;
  route: StoreMethod<{ consumer: string; address: string }, string>;
};

/** The functions that the store process can call on the daemon. */
export type StoreCallbacks = {
  grant(request: { readonly upload: UploadTarget; readonly size: number }): Promise<UploadGrant>;
  moved(request: { readonly transfer: number; readonly parts: readonly StoredChunk[] }): Promise<void>;
  counted(request: Readonly<Record<"received" | "sent" | "relayed", number>>): Promise<void>;
  downloading(call: DownloadCall & { readonly transfer: number }): Promise<unknown>;
  failed(words: string): Promise<void>;
};

/** Maximum number of characters of the process's stderr to keep for the error message. */
const MAX_STDERR_LENGTH = 500;

/** The chunk store's child process, `internet store`. It exits when its stdin closes, so it never outlives the daemon. */
export class StoreProcess {
  readonly work: StoreProcessApi;
  /** Resolves when the process exits, with the error that all further calls fail with. */
  readonly ended: Promise<DekuperError>;
  private readonly child: ChildProcessWithoutNullStreams;

  constructor(program: string, dir: string, minFreeBytes: number, own: StoreCallbacks) {
    // Pass only the proxy variables, because the daemon's environment may contain secrets.
    const child = spawn(program, ["store", dir, `${minFreeBytes}`], {
      env: { ...proxyEnvOf() } as NodeJS.ProcessEnv,
    });
    this.child = child;
    let words = "";
    child.stdin.on("error", () => undefined); // The process has exited, which `ended` reports.
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      words = (words + text).slice(0, MAX_STDERR_LENGTH);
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
    const port: RemoteCallPort = {
      on: (_, listener) => lines.on("line", (line) => listener(JSON.parse(line))),
      postMessage: (message) => void child.stdin.write(`${JSON.stringify(message)}\n`),
    };
    this.work = connectRemoteCalls<StoreProcessApi>(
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
