/** What `--list` prints. It fits into 80 columns. */
import type { TestRecord } from "./record.ts";
import type { Suite } from "./suite.ts";
import { wrap } from "./summary.ts";

const rowOf = (name: string, tier: string, date: string, wall: string, cpu: string, state: string): string =>
  `${name.padEnd(38)} ${tier.padEnd(5)} ${date.padEnd(10)} ${wall.padStart(6)} ${cpu.padStart(6)}  ${state}`.trimEnd();

/** Names the suites below their groups. */
export function listingOf(chosen: readonly Suite[], declared: readonly Suite[], record: TestRecord): string {
  const suites = [...Map.groupBy(chosen, ({ group }) => group).values()].flat();
  const lines = suites.flatMap((suite, index) => {
    const { group, name, tier = "quick", prepares } = suite;
    const {
      passedAt = "never",
      wallSeconds = "",
      cpuSeconds = "",
      hasFailed,
      lacking,
    } = record.entryOf(suite) ?? {};
    const state = hasFailed ? "failed" : record.isStale(suite) ? (lacking ? "partial" : "stale") : "";
    const row = rowOf(`  ${name}`, tier, passedAt.slice(0, 10), `${wallSeconds}`, `${cpuSeconds}`, state);
    return [...(group === suites[index - 1]?.group ? [] : [group]), prepares ? `  ${name}` : row];
  });
  const entries = suites.flatMap((suite) => record.entryOf(suite) ?? []);
  const minutes = entries.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0) / 60;
  const cost = `Recorded suites: ${entries.length}, with ${minutes.toFixed(1)} CPU minutes in all.`;
  const notes = [cost, stalenessOf(declared, record)].map((note) => wrap(note));
  return [rowOf("group and suite", "tier", "passed", "wall s", "CPU s", ""), ...lines, "", ...notes].join(
    "\n",
  );
}

export function stalenessOf(declared: readonly Suite[], record: TestRecord): string {
  const slow = declared.filter(({ tier }) => tier === "slow");
  const stale = slow.filter((suite) => record.isStale(suite));
  const advice = stale.length > 0 ? " To run them: npm run test:slow -- --stale" : "";
  return `Stale slow suites: ${stale.length} of ${slow.length}.${advice}`;
}
