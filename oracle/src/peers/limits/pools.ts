import { SlotPool } from "./places.ts";
import { TokenBuckets } from "./token-buckets.ts";

/**
 * How far this node trusts a peer.
 * - `stranger`: anybody. Limits apply per host, because libp2p keys cost nothing to create.
 * - `customer`: a signed-in consumer with an escrow balance or a lease here. Limits apply per consumer.
 * - `node`: a registered node.
 */
export type TrustLevel = "stranger" | "customer" | "node";

/** The limits for the peers of one trust level. */
export interface TrustLevelLimits {
  /** Maximum number of connections in total (`most`), and for each host, consumer or node (`mostOfOne`). */
  readonly connections: { readonly most: number; readonly mostOfOne: number };
  readonly streams: { readonly most: number; readonly mostOfOne: number };
  /** The request rate limit for each host, consumer or node. */
  readonly requests: { readonly burst: number; readonly perSecond: number };
}

/** A separate pool for each trust level, so that anonymous peers cannot use up the slots of customers and nodes. */
export type PoolsByTrustLevel = ReturnType<typeof createPools>;

export function createPools(allowances: Readonly<Record<TrustLevel, TrustLevelLimits>>) {
  const pool = ({ connections, streams, requests }: TrustLevelLimits) => ({
    connections: new SlotPool(connections),
    streams: new SlotPool(streams),
    requests: new TokenBuckets(requests),
  });
  return {
    stranger: pool(allowances.stranger),
    customer: pool(allowances.customer),
    node: pool(allowances.node),
  };
}
