/** How long a node may be partitioned from a run's other providers before it stops its own workers. */
export const PARTITION_TIMEOUT_SECONDS = 600;

/**
 * What a node knows about another provider of the same run.
 * - `linked`: its workers can be reached, however slowly
 * - `finished`: its commands have succeeded
 * - `unreachable`: it is still being paid, so it may be working on the other side of a partition
 * - `gone`: it is no longer being paid, and has not finished
 */
export type SiteState = "linked" | "finished" | "unreachable" | "gone";

/**
 * Tells whether a node may continue with the providers that it can reach. There must be at least `needed` of them, and
 * they must outnumber the unreachable ones. In a tie, the half with the lowest site index continues. `states` lists all
 * sites in order, with the node's own as `linked`.
 */
export function hasQuorum(states: readonly SiteState[], needed: number): boolean {
  const count = (wanted: SiteState) => states.filter((state) => state === wanted).length;
  const lead = count("linked") - count("unreachable");
  const isLeading = lead > 0 || (lead === 0 && states.indexOf("linked") < states.indexOf("unreachable"));
  return isLeading && count("linked") + count("finished") >= needed;
}
