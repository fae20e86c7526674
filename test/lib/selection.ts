/** Decides which suites a test run has, and which of them can run here. */
import { whyMissing } from "../releases/history.ts";
import { releases } from "../releases/releases.ts";
import { isMachineNeed, unless } from "./needs.ts";
import { preparationsOf, type Suite, type Tier } from "./suite.ts";

const TIERS: readonly Tier[] = ["quick", "ci", "slow"];

/**
 * Returns the suites of `tiers`, or those that `only` names. A name means one suite, of the slowest of these tiers that has it.
 * A group or name that they lack is taken from the quickest other tier. Throws if no tier has it.
 */
export function select(suites: readonly Suite[], tiers: readonly Tier[], only?: readonly string[]): Suite[] {
  const isInTiers = ({ tier = "quick" }: Suite): boolean => tiers.includes(tier);
  if (only === undefined) return suites.filter(isInTiers);
  const wanted = only.flatMap((word) => {
    const named = suites.filter(({ group, name }) => word === group || word === name);
    const ofTier = (wanted: Tier): Suite[] => named.filter(({ tier = "quick" }) => tier === wanted);
    if (named.some((suite) => suite.group === word && isInTiers(suite))) return named.filter(isInTiers);
    const found = [...tiers.toReversed(), ...TIERS].map(ofTier).find(({ length }) => length > 0);
    if (found !== undefined) return found;
    const groups = [...new Set(suites.map(({ group }) => group))].sort().join(", ");
    throw new Error(
      `There is no group or suite "${word}". --list names the suites. The groups are ${groups}.`,
    );
  });
  return suites.filter((suite) => wanted.includes(suite));
}

/** Returns the preparations that at least one of the suites needs. */
export function preparationsFor(suites: readonly Suite[], preparations: readonly Suite[]): Suite[] {
  const needed = suites.flatMap((suite) => preparationsOf(suite, preparations));
  return preparations.filter((preparation) => needed.includes(preparation));
}

/** Returns why the suite or one of its preparations cannot run on this machine, or false. */
export async function whyBlocked(suite: Suite, preparations: readonly Suite[]): Promise<string | false> {
  const needs = new Set([suite, ...preparationsOf(suite, preparations)].flatMap((one) => one.needs ?? []));
  const reason = unless(...[...needs].filter(isMachineNeed));
  if (reason || !needs.has("git-history")) return reason;
  for (const release of releases) {
    const missing = await whyMissing(release);
    if (missing !== undefined) return `needs the git history. ${missing}`;
  }
  return false;
}
