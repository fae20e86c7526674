import { z } from "zod";
import { address, count, hex32, printable, unixSeconds } from "../base/codecs.ts";
import { MAX_LEASES } from "../chain/order.ts";

/**
 * A run's workers may be spread over several providers. Each has a lease with the same number of workers: a
 * *site*. Sites are numbered from 0.
 */
interface WorkerDistribution {
  /** The total number of workers across all sites. */
  readonly workers: number;
  /** Number of sites. Default: 1. */
  readonly providers?: number | undefined;
  /** If this task replaces a lost provider, the site index that its single lease takes over. */
  readonly site?: number | undefined;
}

/** Returns the site of a task's lease: usually the lease's position in the task. */
export function siteOf({ site }: Pick<WorkerDistribution, "site">, index: number): number {
  return site ?? index;
}

/** Returns the number of workers at each site. */
export function workersOfSite({
  workers,
  providers = 1,
}: Pick<WorkerDistribution, "workers" | "providers">): number {
  return Math.floor(workers / providers);
}

/** Returns the ranks of a site's workers, which are consecutive: with 4 workers at 2 providers, 0 and 1, then 2 and 3. */
export function ranksOfSite(
  spread: Pick<WorkerDistribution, "workers" | "providers">,
  site: number,
): readonly number[] {
  const each = workersOfSite(spread);
  return Array.from({ length: each }, (_, place) => site * each + place);
}

/** Another site of a run: its number, its node, and its lease on the chain. */
export const memberSchema = z.object({
  site: count(MAX_LEASES - 1),
  node: address,
  taskId: hex32,
  index: count(MAX_LEASES - 1),
});
export type Member = z.output<typeof memberSchema>;

/** A host with a TCP port, such as `203.0.113.7:4004` or `[2001:db8::7]:4004`. */
export const endpointSchema = z
  .string()
  .max(255)
  .regex(/^(\[[0-9a-f:.]+\]|[a-z0-9.-]+):\d{1,5}$/i, "expected HOST:PORT");

/**
 * The endpoints of a node's mesh relay ("door"), which connects workers of different providers. The list is empty if the
 * node can make only outbound connections.
 */
export const doorSchema = z.array(endpointSchema).max(4);

/** What a node advertises about its connectivity to other providers. */
export const linksOfferSchema = z.object({
  door: doorSchema,
  /** The highest upload rate that the node has recently reached to another node. Unset if it has no measurement. */
  uploadBytesPerSecond: count(2 ** 53 - 1).optional(),
});
export type LinksOffer = z.output<typeof linksOfferSchema>;

/** The state of the connection from one site (provider) of a run to another, as the reporting node sees it. */
export const siteLinkSchema = z.object({
  /** The index of the remote site. */
  site: count(MAX_LEASES - 1),
  isUp: z.boolean(),
  /** When the connection last went up or down, as Unix time. */
  since: unixSeconds,
  /** The total bytes that the workers have sent over this connection. */
  sent: count(2 ** 53 - 1),
  received: count(2 ** 53 - 1),
  /** The peak throughput of the latest transfer, summed over both directions. */
  bytesPerSecond: count(2 ** 53 - 1),
  /** When data was last transferred, as Unix time. Unset if there has been no traffic. */
  movedAt: unixSeconds.optional(),
  roundTripMs: count(2 ** 31).optional(),
  /** Why the connection is down. */
  problem: printable(200).optional(),
});
export type SiteLink = z.output<typeof siteLinkSchema>;

/** The measured bandwidth and latency between two nodes. */
export const measuredSchema = z.object({
  /** The bandwidth of the slower direction. 0 means that the nodes can connect, but one was too busy for a measurement. */
  bytesPerSecond: count(2 ** 53 - 1),
  roundTripMs: count(2 ** 31),
});
export type Measured = z.output<typeof measuredSchema>;
