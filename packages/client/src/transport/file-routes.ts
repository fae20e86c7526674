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
import { isConnectionFailure } from "./retries.ts";

export interface FileConnection {
  readonly route: FileRoute;
  readonly connection: Connection;
}

export interface FileRoutesDeps {
  readonly dialer: () => Promise<Dialer>;
  readonly find: (node: Address) => DirectoryNode | undefined;
  /** Asks a relay how many more bytes it will carry for this consumer. */
  readonly allowanceAt: (relay: Address, signal: AbortSignal) => Promise<number>;
  readonly stopped: AbortSignal;
}

/** Timeout for each step, in milliseconds: trying WebRTC, asking the relays for their quotas, and opening a relay circuit. */
const STEP_TIMEOUT_MS = 8_000;
/** Number of WebRTC attempts when no other route is left. libp2p allows each only 6 s, which a busy machine can exceed. */
const WEBRTC_TRIES = 3;
/** How long to wait before retrying WebRTC with a node, in milliseconds. */
const WEBRTC_COOLDOWN_MS = 10 * 60_000;

/**
 * Chooses how to transfer files to nodes behind relays: by WebRTC if both NATs allow it, or else by the relay with the
 * most quota left.
 */
export class FileRoutes {
  private readonly deps: FileRoutesDeps;
  private readonly opened = new Map<Address, Promise<FileConnection>>();
  private readonly webRtcFailures = new Map<Address, { readonly count: number; readonly at: number }>();

  constructor(deps: FileRoutesDeps) {
    this.deps = deps;
  }

  /** `usual` is the connection used for requests. Throws `BLOB_QUOTA` if no relay has enough quota for another chunk. */
  async open(node: Address, usual: Connection): Promise<FileConnection> {
    for (let tries = 1; ; tries = WEBRTC_TRIES) {
      try {
        return await this.shared(node, usual, tries);
      } catch (error) {
        if (!isDekuperError(error, "BLOB_QUOTA") || this.failuresWith(node) >= WEBRTC_TRIES) throw error;
      }
    }
  }

  /** Returns the route that files would take. Tries WebRTC only once, because the run's plan is waiting for the result. */
  async routeTo(node: Address, usual: Connection): Promise<FileRoute> {
    try {
      return (await this.shared(node, usual, 1)).route;
    } catch (error) {
      if (isDekuperError(error, "BLOB_QUOTA")) return { kind: "relay", bytesLeft: 0 };
      throw error;
    }
  }

  /** Returns the open file connection to a node. If there is none, concurrent callers share one attempt to connect. */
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
    return failures !== undefined && Date.now() - failures.at < WEBRTC_COOLDOWN_MS ? failures.count : 0;
  }

  private async relay(node: Address, usual: Connection): Promise<FileConnection> {
    const dialer = await this.deps.dialer();
    const entry = this.deps.find(node);
    const answers = await Promise.all((entry?.relays ?? []).map((relay) => this.allowanceAt(relay)));
    const relays = answers.flat().sort((one, other) => other.bytesLeft - one.bytesLeft);
    if (entry === undefined || relays.length === 0)
      return { route: { kind: "relay", bytesLeft: FREE_RELAY_BYTES }, connection: usual };
    let failure: unknown = relayQuotaError(node);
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
      // A relay that reports no quota, such as one of another protocol number, still carries `FREE_RELAY_BYTES`.
      return isConnectionFailure(error) ? [] : [{ relay, bytesLeft: FREE_RELAY_BYTES }];
    }
  }

  private step(): AbortSignal {
    return AbortSignal.any([this.deps.stopped, AbortSignal.timeout(STEP_TIMEOUT_MS)]);
  }
}

function relayQuotaError(node: Address): DekuperError {
  return new DekuperError(
    "BLOB_QUOTA",
    `The node ${node} has no open port, and its relays carry no more files for you now.`,
    {
      details: { node },
      hint: "Results wait at the provider. Try again later, with a balance in the escrow, or from a network that lets UDP through.",
    },
  );
}
