import { z } from "zod";
import { address, count, hex32, printable, unixSeconds } from "../base/codecs.ts";
import { MAX_LEASES } from "../chain/order.ts";

/**
 * A run's workers may be spread over several providers. Each has a lease with the same number of workers: a
 * *site*. Sites are numbered from 0.
 */
interface Spread {
  /** Number of all workers. */
  readonly workers: number;
  /** Number of sites. Default: 1. */
  readonly providers?: number | undefined;
  /** The site of the task's only lease, if it replaces a lost one. */
  readonly site?: number | undefined;
}

/** Returns the site of a task's lease: usually the lease's position in the task. */
export function siteOf({ site }: Pick<Spread, "site">, index: number): number {
  return site ?? index;
}

/** Returns the number of workers at each site. */
export function workersOfSite({ workers, providers = 1 }: Pick<Spread, "workers" | "providers">): number {
  return Math.floor(workers / providers);
}

/** Returns the ranks of a site's workers, which are consecutive: with 4 workers at 2 providers, 0 and 1, then 2 and 3. */
export function ranksOfSite(spread: Pick<Spread, "workers" | "providers">, site: number): readonly number[] {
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
 * Where other nodes reach a node's door, the program that connects workers of different providers. Empty if
 * the node can only dial others.
 */
export const doorSchema = z.array(endpointSchema).max(4);

/** What a node says about its links to other providers. */
export const linksOfferSchema = z.object({
  door: doorSchema,
  /** The highest rate at which the node has lately sent to another one. Missing if it has not measured any. */
  uploadBytesPerSecond: count(2 ** 53 - 1).optional(),
});
export type LinksOffer = z.output<typeof linksOfferSchema>;

/** The link from one site of a run to another, as its node sees it. */
export const siteLinkSchema = z.object({
  /** The other site. */
  site: count(MAX_LEASES - 1),
  isUp: z.boolean(),
  /** Since when it is up or down, Unix time. */
  since: unixSeconds,
  /** Bytes of the workers' connections so far. */
  sent: count(2 ** 53 - 1),
  received: count(2 ** 53 - 1),
  /** Highest rate of the newest exchange, in both directions together. */
  bytesPerSecond: count(2 ** 53 - 1),
  /** When bytes last moved, Unix time. Missing: never. */
  movedAt: unixSeconds.optional(),
  roundTripMs: count(2 ** 31).optional(),
  /** Why it is down. */
  problem: printable(200).optional(),
});
export type SiteLink = z.output<typeof siteLinkSchema>;

/** The measured connection between two nodes. */
export const measuredSchema = z.object({
  /** The slower of the two directions. 0: the nodes reach each other, but one was too busy to be measured. */
  bytesPerSecond: count(2 ** 53 - 1),
  roundTripMs: count(2 ** 31),
});
export type Measured = z.output<typeof measuredSchema>;
