import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { processOf } from "../../test/kit/faults.ts";
import { until } from "../../test/kit/until.ts";
import { newestRelease } from "../../test/releases/releases.ts";
import { cpuMsOf } from "../daemon-meter.ts";
import { markdownTable, quantile, type Report, rounded, say } from "../report.ts";
import { podProcesses, textOf } from "../training/pod-processes.ts";
import { UPTIME_LINE, uptimeMs } from "../uptime.ts";
import { checkpointsOf, openBesideRelease } from "./beside-release.ts";
import type { MixedMarket } from "./mixed-market.ts";

const LARGE_GIB = 10;
const SAMPLE_MS = 50;

interface Cost {
  readonly msPerGiB: number;
  readonly mainThreadMsPerGiB: number;
  /** What that thread did in as long a time before, when nothing was copied. */
  readonly idleMsPerGiB: number;
  /** Of the daemon, its programs and the pod's agents together. */
  readonly peakMiB: number;
}

/** Measures the way of a checkpoint from its pod to the node's disk, at two sizes. */
export async function measureSealing(runs = 3): Promise<Report> {
  await using market = await openBesideRelease(true, newestRelease);
  const [before, small]: [Cost[], Cost[]] = [[], []];
  for (let run = 0; run < runs; run++) {
    before.push(await seal(market, market.released, 1));
    small.push(await seal(market, market.current, 1));
  }
  const [released, one, large] = [
    medianOf(before),
    medianOf(small),
    await seal(market, market.current, LARGE_GIB),
  ];
  const speedup = rounded(released.msPerGiB / one.msPerGiB);
  const [time, memory] = [rounded(large.msPerGiB / one.msPerGiB), rounded(large.peakMiB / one.peakMiB)];
  const row = (name: string, key: keyof Cost) => [name, one[key], large[key]];
  const table = markdownTable(
    ["", "1 GiB", `${LARGE_GIB} GiB`],
    [
      row("time per GiB, ms", "msPerGiB"),
      row("the daemon's main thread per GiB, ms", "mainThreadMsPerGiB"),
      row("that thread over the same time without a copy, ms", "idleMsPerGiB"),
      row("peak memory of daemon, store and agents, MiB", "peakMiB"),
    ],
  );
  const method = `Figures are medians of ${runs} paid runs at 1 GiB, and a single run at ${LARGE_GIB} GiB. A pod with 2 vCPUs writes one file of random bytes to \`CHECKPOINT_DIR\` and exits. The clock stops when the node has synced the checkpoint to disk. The main thread's figure covers all its work in that time, including ending the lease. Pod and node share two cores and one disk.`;
  return {
    figures: {
      seal: { speedup, released, small: one, large },
      mainThreadMsPerGiB: large.mainThreadMsPerGiB,
      growth: Math.max(time, memory),
    },
    section: { title: "Copying a checkpoint", table, method },
  };
}

function medianOf(costs: readonly Cost[]): Cost {
  const of = (key: keyof Cost): number =>
    quantile(
      costs.map((cost) => cost[key]),
      0.5,
    );
  return {
    msPerGiB: of("msPerGiB"),
    mainThreadMsPerGiB: of("mainThreadMsPerGiB"),
    idleMsPerGiB: of("idleMsPerGiB"),
    peakMiB: of("peakMiB"),
  };
}

async function seal({ network }: MixedMarket, provider: LocalProvider, gib: number): Promise<Cost> {
  // No snapshot includes the folder of a restore, so nothing is copied before the time begins.
  const script = `cd $CHECKPOINT_DIR; mkdir .dekuper-restore; echo begun
dd if=/dev/urandom of=.dekuper-restore/new bs=1M count=${gib * 1024} conv=fsync 2>&-; mv .dekuper-restore/new model.pt; cat /proc/uptime`;
  const resources = { cpu: 2, memory: "1Gi", storage: `${gib + 1}Gi` };
  const run = await network.start({ script, resources, at: [provider] });
  await network.untilLogged(run, "begun");
  const { pid } = processOf(network, provider).identity;
  const agents = (await podProcesses(network)).flatMap((one) => (one.isAgent ? one.pid : []));
  const pids = [pid, ...agents, ...textOf(`/proc/${pid}/task/${pid}/children`).split(" ").filter(Boolean)];
  const samples: { at: number; cpuMs: number; kiB: number }[] = [];
  const sample = () => {
    const kiB = pids.reduce<number>(
      (sum, one) => sum + Number(/^VmRSS:\s+(\d+)/m.exec(textOf(`/proc/${one}/status`))?.[1] ?? 0),
      0,
    );
    samples.push({ at: Date.now(), cpuMs: cpuMsOf(`/proc/${pid}/task/${pid}`), kiB });
  };
  const sampling = setInterval(sample, SAMPLE_MS);
  const { time: to } = await until("the checkpoint", async () =>
    (await checkpointsOf(provider, run.taskId)).find(({ size }) => size >= gib * 2 ** 30),
  ).finally(() => clearInterval(sampling));
  sample();
  const { log } = await network.result(run);
  const from = Date.now() - uptimeMs() + uptimeMs(UPTIME_LINE.exec(log)?.[0] ?? log);
  const first = samples.findLastIndex(({ at }) => at <= from);
  const during = samples.slice(first, samples.findIndex(({ at }) => at >= to) + 1);
  const grown = (span: typeof samples, key: "at" | "cpuMs"): number =>
    (span.at(-1)?.[key] ?? Number.NaN) - (span[0]?.[key] ?? 0);
  const [before, msPerGiB] = [samples.slice(0, first + 1), Math.round((to - from) / gib)];
  const cost = {
    msPerGiB,
    mainThreadMsPerGiB: Math.round(grown(during, "cpuMs") / gib),
    idleMsPerGiB: Math.round((msPerGiB * grown(before, "cpuMs")) / grown(before, "at")),
    peakMiB: Math.round(Math.max(...during.map(({ kiB }) => kiB)) / 1024),
  };
  say(`${provider.name}, ${gib} GiB: ${JSON.stringify(cost)}`);
  return cost;
}
