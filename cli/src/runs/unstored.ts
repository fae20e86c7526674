import type { RunOverview } from "@dekuper/client";
import { KEPT_SECONDS } from "@dekuper/protocol";
import { plural } from "../output/format.ts";
import type { Terminal } from "../output/terminal.ts";

/** Returns why a run's result cannot be stored on this machine, for as long as its provider may have it. */
export const storageFaultOf = ({
  conditions,
  end,
}: RunOverview): RunOverview["conditions"][number] | undefined =>
  end !== undefined && Date.now() / 1000 < end.at + KEPT_SECONDS
    ? conditions.find(({ type }) => type === "delivery")
    : undefined;

/** Warns of the results that cannot be stored, with the cause of the first. `count` includes any that `runs` leaves out. */
export function printUnstored(out: Terminal, runs: readonly RunOverview[], count = 0): void {
  const unstored = runs.filter(storageFaultOf);
  const [run] = unstored;
  const fault = run && storageFaultOf(run);
  if (run === undefined || fault === undefined) return;
  const others = Math.max(count, unstored.length) - 1;
  out.line();
  out.warningParagraph(
    `${run.name}${others > 0 ? ` and ${plural(others, "other run")}` : ""}: ${fault.message}`,
  );
  out.paragraph(fault.remedy);
}
