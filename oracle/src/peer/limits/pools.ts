import { Places } from "./places.ts";
import { TokenBuckets } from "./token-buckets.ts";

/**
 * The standing of a peer with this node.
 * - `stranger`: anybody; limits go by host, because libp2p keys are free
 * - `customer`: the link of a consumer who has money in the escrow or a lease here; limits go by consumer
 * - `node`: a registered node
 */
export type Standing = "stranger" | "customer" | "node";

/** The limits that peers of one standing share. */
export interface Allowance {
  /** Connections, and channel streams, of all and of one owner. */
  readonly connections: { readonly most: number; readonly mostOfOne: number };
  readonly streams: { readonly most: number; readonly mostOfOne: number };
  /** Requests of one owner: at once, and then per second. */
  readonly requests: { readonly burst: number; readonly perSecond: number };
}

/** Each standing has places of its own: strangers cannot take those of customers and nodes. */
export type Pools = ReturnType<typeof createPools>;

export function createPools(allowances: Readonly<Record<Standing, Allowance>>) {
  const pool = ({ connections, streams, requests }: Allowance) => ({
    connections: new Places(connections),
    streams: new Places(streams),
    requests: new TokenBuckets(requests),
  });
  return {
    stranger: pool(allowances.stranger),
    customer: pool(allowances.customer),
    node: pool(allowances.node),
  };
}
