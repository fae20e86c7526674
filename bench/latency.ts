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
      ["ours / the Job's", fromEnter.ratio, ""],
      ["of ours: from the order's block to the line, in a waiting pod, ms", fromOrder.p50Ms, fromOrder.p95Ms],
    ],
  );
  const method = `${pairs.length} runs of each real command, in turns, on one idle cluster (Kubernetes ${kubernetes}) that has the image. Blocks come each second, and all is on one machine. Our line counts when the terminal shows it; the Job's already when its pod writes it. To set the last row beside the Job is to compare a waiting pod with a new one: the node makes our pod before the order.`;
  return {
    figures: { runs: pairs.length, fromEnter, ours: fromOrder, bare },
    section: { title: "From Enter to the first line", table, method },
  };
}

/** Measures `dekuper run` alone, for the JSON of the bench `data`. */
export async function measureFirstLine(runs = 9): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1 });
  await using lines = await FirstLines.open(market);
  const times: number[] = [];
  for (let run = 0; run <= runs; run++) times.push((await lines.timeRun(run / runs)).fromEnter);
  const at = (q: number) => rounded(quantile(times.slice(1), q) / 1_000);
  return { figures: { firstLine: { seconds: at(0.5), slowestSeconds: at(1) } } };
}
