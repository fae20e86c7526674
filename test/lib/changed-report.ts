/** Tells what `npm test -- --changed` has left out, and how to run it. */
import type { Suite } from "./suite.ts";
import { COLUMNS } from "./summary.ts";

const isQuick = ({ tier = "quick" }: Suite): boolean => tier === "quick";

/** Returns commands that run exactly the `remaining` suites of `all`, ready to be pasted. Empty if there are none. */
export function remainingReport(remaining: readonly Suite[], all: readonly Suite[]): string {
  const commands = [
    commandFor("npm test", remaining, all.filter(isQuick)),
    commandFor(
      "npm run test:slow",
      remaining,
      all.filter((suite) => !isQuick(suite)),
    ),
  ].filter(Boolean);
  if (commands.length === 0) return "";
  return ["The change also touches heavier suites. To run them:", ...commands].join("\n\n");
}

function commandFor(script: string, remaining: readonly Suite[], ofScript: readonly Suite[]): string {
  const isWhole = (group: string): boolean =>
    ofScript.every((suite) => suite.group !== group || remaining.includes(suite));
  const names = ofScript
    .filter((suite) => remaining.includes(suite))
    .map(({ group, name }) => (isWhole(group) ? group : name));
  const rows: string[] = [];
  for (const name of new Set(names)) {
    const fits = rows.length > 0 && `    --only "${rows.at(-1)},${name}" \\`.length <= COLUMNS;
    rows.push(fits ? `${rows.pop()},${name}` : name);
  }
  if (rows.length === 0) return "";
  const parts = [`  ${script} --`, ...rows.map((row) => `--only "${row}"`)];
  return parts.join(parts.join(" ").length <= COLUMNS ? " " : " \\\n    ");
}
