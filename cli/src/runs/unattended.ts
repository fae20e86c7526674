import type { RunOverview } from "@dekuper/client";
import { plural } from "../output/format.ts";
import type { Terminal } from "../output/terminal.ts";
import { withAllowancePrefix } from "./find-run.ts";
import { argumentsFor } from "./member-table.ts";

const MAX_NAMED_RUNS = 3;

/** Warns of the runs that wait for a provider and have no supervisor, as after a reboot. `group` names them all. */
export function printStrandedRuns(out: Terminal, runs: readonly RunOverview[], group?: string): void {
  const stranded = runs.filter(({ isStranded }) => isStranded);
  if (stranded.length === 0) return;
  const subject =
    stranded.length > MAX_NAMED_RUNS
      ? plural(stranded.length, "run")
      : new Intl.ListFormat("en").format(stranded.map((run) => withAllowancePrefix(run)));
  const [waits, them] = stranded.length > 1 ? ["wait", "them"] : ["waits", "it"];
  out.line();
  out.warningParagraph(`${subject} ${waits} without a supervisor, so nothing will start ${them}.`);
  out.paragraph(
    `\`dekuper attach ${group ?? argumentsFor(stranded.toReversed()).join(" ")} --detach\` supervises ${them} while this machine is on. A run that is launched with --managed starts without this machine.`,
  );
}
