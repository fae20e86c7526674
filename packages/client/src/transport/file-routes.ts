import {
  DekuperError,
  type DirectoryNode,
  FREE_RELAY_BYTES,
  isDekuperError,
  MAX_SEALED_BYTES,
} from "@dekuper/protocol";
import type { Connection } from "@libp2p/interface";
import type { Address } from "viem";
import type { FileRoute } from "../model/offer.ts";
import type { Dialer } from "./dialer.ts";
import { isCut } from "./retries.ts";

export interface FileConnection {
  readonly route: FileRoute;
  readonly connection: Connection;
}

export interface FileRoutesDeps {
  readonly dialer: () => Promise<Dialer>;
  readonly find: (node: Address) => DirectoryNode | undefined;
  /** Asks a relay for its allowance, in bytes. */
  readonly allowanceAt: (relay: Address, signal: AbortSignal) => Promise<number>;
  readonly stopped: AbortSignal;
}

/** Time limit for each step: WebRTC, the relays' answers, a circuit. In milliseconds. */
const STEP_MS = 8_000;
/** Tries of WebRTC if no other way is left. libp2p gives each only 6 s, which a busy machine can miss. */
const WEBRTC_TRIES = 3;
/** Time before WebRTC is tried again with a node, in milliseconds. */
const CLOSED_MS = 10 * 60_000;

/** Finds the best connection for files to nodes behind relays: WebRTC if both NATs allow it, else the relay that has most left. */
export class FileRoutes {
  private readonly deps: FileRoutesDeps;
  private readonly opened = new Map<Address, Promise<FileConnection>>();
  private readonly webRtcFailures = new Map<Address, { readonly count: number; readonly at: number }>();

  constructor(deps: FileRoutesDeps) {
    this.deps = deps;
  }

  /** `usual`: the connection for requests. Throws `BLOB_QUOTA` if no relay would carry another part. */
  async open(node: Address, usual: Connection): Promise<FileConnection> {
    for (let tries = 1; ; tries = WEBRTC_TRIES) {
      try {
        return await this.shared(node, usual, tries);
      } catch (error) {
        if (!isDekuperError(error, "BLOB_QUOTA") || this.failuresWith(node) >= WEBRTC_TRIES) throw error;
      }
    }
  }

  /** Tries WebRTC only once, because a plan waits for the answer. */
  async routeTo(node: Address, usual: Connection): Promise<FileRoute> {
    try {
      return (await this.shared(node, usual, 1)).route;
    } catch (error) {
      if (isDekuperError(error, "BLOB_QUOTA")) return { kind: "relay", bytesLeft: 0 };
      throw error;
    }
  }

  /** Returns the node's open connection. If there is none, one caller connects for all. */
  private async shared(node: Address, usual: Connection, tries: number): Promise<FileConnection> {
    if (usual.direct) return { route: { kind: "direct" }, connection: usual };
    const former = this.opened.get(node);
    const known = await former?.catch(() => undefined);
    if (known?.connection.status === "open") return known;
    const newer = this.opened.get(node);
    if (newer !== undefined && newer !== former) return newer;
    const next = this.punch(node, usual, tries).then((punched) => punched ?? this.relay(node, usual));
    this.opened.set(node, next);
    return next;
  }

  /** Tries WebRTC, unless it has just failed `tries` times in a row. */
  private async punch(node: Address, usual: Connection, tries: number): Promise<FileConnection | undefined> {
    const count = this.failuresWith(node);
    if (count >= tries) return undefined;
    const dialer = await this.deps.dialer();
    try {
      const connection = await dialer.punch(usual, this.step());
      this.webRtcFailures.delete(node);
      return { route: { kind: "webrtc" }, connection };
    } catch {
      this.webRtcFailures.set(node, { count: count + 1, at: Date.now() });
      return undefined;
    }
  }

  private failuresWith(node: Address): number {
    const failures = this.webRtcFailures.get(node);
    return failures !== undefined && Date.now() - failures.at < CLOSED_MS ? failures.count : 0;
  }

  private async relay(node: Address, usual: Connection): Promise<FileConnection> {
    const dialer = await this.deps.dialer();
    const entry = this.deps.find(node);
    const answers = await Promise.all((entry?.relays ?? []).map((relay) => this.allowanceAt(relay)));
    const relays = answers.flat().sort((one, other) => other.bytesLeft - one.bytesLeft);
    if (entry === undefined || relays.length === 0)
      return { route: { kind: "relay", bytesLeft: FREE_RELAY_BYTES }, connection: usual };
    let failure: unknown = spent(node);
    for (const { relay, bytesLeft } of relays.filter(({ bytesLeft }) => bytesLeft > MAX_SEALED_BYTES)) {
      try {
        return {
          route: { kind: "relay", bytesLeft },
          connection: await dialer.relayFiles(entry, relay, this.step()),
        };
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }

  private async allowanceAt(relay: Address): Promise<{ relay: Address; bytesLeft: number }[]> {
    try {
      return [{ relay, bytesLeft: await this.deps.allowanceAt(relay, this.step()) }];
    } catch (error) {
      // A relay of release 0.1.0 does not say, and ends each circuit after that many bytes.
      return isCut(error) ? [] : [{ relay, bytesLeft: FREE_RELAY_BYTES }];
    }
  }

  private step(): AbortSignal {
    return AbortSignal.any([this.deps.stopped, AbortSignal.timeout(STEP_MS)]);
  }
}

function spent(node: Address): DekuperError {
  return new DekuperError(
    "BLOB_QUOTA",
    `The node ${node} has no open port, and its relays carry no more files for you now.`,
    {
      details: { node },
      hint: "Results wait at the provider. Try again later, with a balance in the escrow, or from a network that lets UDP through.",
    },
  );
}
