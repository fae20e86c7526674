import { kubernetesVersion } from "./bare-jobs.ts";
import { FirstLines, type TimedRun } from "./first-lines.ts";
import { openLocalMarket } from "./local-market.ts";
import { markdownTable, quantile, type Report, rounded, say } from "./report.ts";

/** The times of one run of ours and of the Job after it, in milliseconds. */
export interface TimedPair extends TimedRun {
  readonly bare: number;
}

/** Measures how soon `dekuper run` and `kubectl create job` give their first line, in turns. */
export async function measureLatency(runs = 20): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1 });
  await using lines = await FirstLines.open(market);
  const pairs: TimedPair[] = [];
  for (let run = 0; run <= runs; run++) {
    const pair = { ...(await lines.timeRun(run / runs)), bare: await lines.timeJob(run / runs) };
    say(`run ${run} of ${runs}: ours ${pair.fromEnter} ms, bare ${pair.bare} ms`);
    if (run > 0) pairs.push(pair); // the first fills caches
  }
  return latencyReport(pairs, await kubernetesVersion(lines.kubectl));
}

export function latencyReport(pairs: readonly TimedPair[], kubernetes: string): Report {
  const spread = (of: keyof TimedPair) => {
    const times = pairs.map((pair) => pair[of]);
    return { p50Ms: quantile(times, 0.5), p95Ms: quantile(times, 0.95) };
  };
  const [ours, bare, fromOrder] = [spread("fromEnter"), spread("bare"), spread("fromOrder")];
  const fromEnter = { oursMs: ours.p50Ms, bareMs: bare.p50Ms, ratio: rounded(ours.p50Ms / bare.p50Ms) };
  const table = markdownTable(
    ["", "p50", "p95"],
    [
      ["**`dekuper run`: from Enter to the first line, ms**", `**${ours.p50Ms}**`, ours.p95Ms],
      ["**`kubectl create job`: the same, ms**", `**${bare.p50Ms}**`, bare.p95Ms],
      ["Dekuper / Job", fromEnter.ratio, ""],
      ["Dekuper, from the order's block to the line, ms", fromOrder.p50Ms, fromOrder.p95Ms],
    ],
  );
  const method = `The two real commands alternate ${pairs.length} times on an idle cluster (Kubernetes ${kubernetes}) with the image cached. Everything runs on one machine, with one block per second. Dekuper's clock stops when the terminal shows the line, but the Job's as soon as its pod writes it. The node creates its pod before the order, so setting the last row against the Job would compare a waiting pod with a new one.`;
  return {
    figures: { runs: pairs.length, fromEnter, ours: fromOrder, bare },
    section: { title: "From Enter to the first line", table, method },
  };
}
