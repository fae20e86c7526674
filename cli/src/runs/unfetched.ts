/** Names the results that are still at their providers, for `dekuper list` and `dekuper status`. */
import type { UnfetchedResult } from "@dekuper/client/internal/results";
import { formatTime, plural } from "../output/format.ts";
import type { Terminal } from "../output/terminal.ts";
import { shortRunId } from "./find-run.ts";
import { argumentsFor } from "./member-table.ts";

const MAX_NAMED_RESULTS = 5;

export const unfetchedJson = ({ run: { id, name }, keptUntil }: UnfetchedResult) => ({
  id,
  name,
  keptUntil: keptUntil ?? null,
});

export function printUnfetched(out: Terminal, results: readonly UnfetchedResult[]): void {
  if (results.length === 0) return;
  const subject = results.length === 1 ? "A result has" : `${plural(results.length, "result")} have`;
  out.line();
  out.warningParagraph(`${subject} not been downloaded:`);
  // Those that expire first come first.
  for (const { run, keptUntil } of results.toReversed().slice(0, MAX_NAMED_RESULTS)) {
    const until = keptUntil === undefined ? "" : `, kept until ${formatTime(keptUntil)}`;
    out.paragraph(`${run.name} (${shortRunId(run)})${until}`);
  }
  if (results.length > MAX_NAMED_RESULTS) out.line(`and ${results.length - MAX_NAMED_RESULTS} more`);
}

/** Returns the command that downloads these results, if there are any. */
export function fetchCommandsFor(results: readonly UnfetchedResult[]): string[] {
  const ids = argumentsFor(results.map(({ run }) => run).toReversed());
  return ids.length === 0 ? [] : [`dekuper ${results.length === 1 ? "fetch" : "attach"} ${ids.join(" ")}`];
}
