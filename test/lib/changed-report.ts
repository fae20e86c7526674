/** Tells what `npm test -- --changed` has left out, and how to run it. */
import { select } from "./selection.ts";
import type { Suite, Tier } from "./suite.ts";
import { COLUMNS } from "./summary.ts";

const SLOW_TIERS: readonly Tier[] = ["ci", "slow"];

/** Returns commands that run exactly the `remaining` suites of `all`, ready to be pasted. Empty if there are none. */
export function remainingReport(remaining: readonly Suite[], all: readonly Suite[]): string {
  /** Returns the suite's group if that selects it, and only suites that remain. */
  const nameFor = (suite: Suite, tiers: readonly Tier[]): string => {
    const ofGroup = select(all, tiers, [suite.group]);
    return ofGroup.includes(suite) && ofGroup.every((one) => remaining.includes(one))
      ? suite.group
      : suite.name;
  };
  const slowNames = remaining
    .filter(({ tier }) => tier === "slow")
    .map((suite) => nameFor(suite, SLOW_TIERS));
  const covered = select(all, SLOW_TIERS, slowNames);
  const quickNames = remaining
    .filter((suite) => !covered.includes(suite))
    .map((suite) => nameFor(suite, ["quick"]));
  const commands = [commandFor("npm test", quickNames), commandFor("npm run test:slow", slowNames)].filter(
    Boolean,
  );
  if (commands.length === 0) return "";
  return ["The change also touches heavier suites. To run them:", ...commands].join("\n\n");
}

function commandFor(script: string, names: readonly string[]): string {
  const rows: string[] = [];
  for (const name of new Set(names)) {
    const fits = rows.length > 0 && `    --only "${rows.at(-1)},${name}" \\`.length <= COLUMNS;
    rows.push(fits ? `${rows.pop()},${name}` : name);
  }
  if (rows.length === 0) return "";
  const parts = [`  ${script} --`, ...rows.map((row) => `--only "${row}"`)];
  return parts.join(parts.join(" ").length <= COLUMNS ? " " : " \\\n    ");
}
