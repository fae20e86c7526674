import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Address } from "viem";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { MarketOptions, TestMarket } from "./market.ts";

const RECORDING_DAEMON = join(import.meta.dirname, "recording-daemon.ts");

/** Makes a market's first provider a `Stranger`: `TestMarket.open({ mode: "light", ...WITH_STRANGER })`. */
export const WITH_STRANGER: MarketOptions = {
  unendorsed: [0],
  adaptCluster: async (cluster) =>
    cluster.provider === "provider1" ? { ...cluster, command: RECORDING_DAEMON } : cluster,
};

export interface RecordedRequest {
  readonly id: string;
  /** The libp2p channel, such as `start`, or `chunk store` for a connection to that port. */
  readonly channel: string;
  /** Set if another daemon sent it. */
  readonly node?: Address | undefined;
  /** The request's JSON, unless the daemon refused to read it. */
  readonly body?: string;
}

/** Tells whether a request only asks who is online. Such requests name neither an account nor a task. */
const isDiscovery = ({ channel, node }: RecordedRequest): boolean =>
  channel === "heartbeats" || (node !== undefined && ["peers", "ping"].includes(channel));

/** The cheapest provider of a market, which nobody has endorsed. It is a real daemon, and records every request that it gets. */
export class Stranger {
  readonly provider: LocalProvider;
  readonly address: Address;
  #forgotten = 0;

  constructor(market: TestMarket) {
    this.provider = market.provider(0);
    this.address = this.provider.operator.address;
  }

  /** Returns what has arrived since the start or the last `forget`, apart from peer discovery. */
  requests(): RecordedRequest[] {
    const lines = readFileSync(join(this.provider.nodeDir, "requests.jsonl"), "utf8").split("\n");
    const recorded = lines.slice(0, -1).map((line): RecordedRequest => JSON.parse(line));
    // A request is recorded again once its body has arrived.
    const requests = new Map(recorded.map((request) => [request.id, request]));
    return [...requests.values()].filter((request) => !isDiscovery(request)).slice(this.#forgotten);
  }

  /** Returns the distinct channels of those requests. */
  channels(): string[] {
    return [...new Set(this.requests().map(({ channel }) => channel))];
  }

  forget(): void {
    this.#forgotten += this.requests().length;
  }

  /** Fails even for a price request, which names the task's image, hosts and input URLs. */
  assertNoRequests(): void {
    assert.deepEqual(this.requests(), []);
  }
}
