import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Hex } from "viem";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { processOf } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { until } from "../../test/kit/until.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, quantile, type Report, say } from "../report.ts";
import { podProcesses, textOf } from "../training/pod-processes.ts";
import { UPTIME_LINE, uptimeMs } from "../uptime.ts";

const LARGE_GIB = 10;
const SAMPLE_MS = 50;

interface Cost {
  readonly msPerGiB: number;
  /** Of the daemon, its programs and the pod's agents together. */
  readonly peakMiB: number;
}

/** Measures the copy of a checkpoint from its pod to the node's disk, at two sizes. */
export async function measureSealing(runs = 3): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1 });
  const costs: Cost[] = [];
  while (costs.length < runs) costs.push(await seal(market, 1));
  const medianOf = (key: keyof Cost): number =>
    quantile(
      costs.map((cost) => cost[key]),
      0.5,
    );
  const small = { msPerGiB: medianOf("msPerGiB"), peakMiB: medianOf("peakMiB") };
  const large = await seal(market, LARGE_GIB);
  const table = markdownTable(
    ["", "1 GiB", `${LARGE_GIB} GiB`],
    [
      ["time per GiB, ms", small.msPerGiB, large.msPerGiB],
      ["peak memory of daemon, store and agents, MiB", small.peakMiB, large.peakMiB],
    ],
  );
  const method = `Figures are medians of ${runs} paid runs at 1 GiB, and a single run at ${LARGE_GIB} GiB. A pod with 2 vCPUs writes one file of random bytes to \`CHECKPOINT_DIR\` and exits. The clock stops when the node has synced the checkpoint to disk. Pod and node share two cores and one disk.`;
  return { figures: { small, large }, section: { title: "Copying a checkpoint", table, method } };
}

async function seal(market: TestMarket, gib: number): Promise<Cost> {
  // No snapshot includes the folder of a restore, so nothing is copied before the time begins.
  const script = `cd $CHECKPOINT_DIR; mkdir .dekuper-restore; echo begun
dd if=/dev/urandom of=.dekuper-restore/new bs=1M count=${gib * 1024} conv=fsync 2>&-; mv .dekuper-restore/new model.pt; cat /proc/uptime`;
  const run = await market.start({ script, resources: { cpu: 2, memory: "1Gi", storage: `${gib + 1}Gi` } });
  await market.untilLogged(run, "begun");
  const provider = market.provider(0);
  const { pid } = processOf(market, provider).identity;
  const agents = (await podProcesses(market)).flatMap((one) => (one.isAgent ? one.pid : []));
  const pids = [pid, ...agents, ...textOf(`/proc/${pid}/task/${pid}/children`).split(" ").filter(Boolean)];
  const samples: { at: number; kiB: number }[] = [];
  const sample = (): void => {
    const kiB = pids.reduce<number>(
      (sum, one) => sum + Number(/^VmRSS:\s+(\d+)/m.exec(textOf(`/proc/${one}/status`))?.[1] ?? 0),
      0,
    );
    samples.push({ at: Date.now(), kiB });
  };
  const sampling = setInterval(sample, SAMPLE_MS);
  const { time: to } = await until("the checkpoint", async () =>
    (await checkpointsOf(provider, run.taskId)).find(({ size }) => size >= gib * 2 ** 30),
  ).finally(() => clearInterval(sampling));
  sample();
  const { log } = await market.result(run);
  const from = Date.now() - uptimeMs() + uptimeMs(UPTIME_LINE.exec(log)?.[0] ?? log);
  const first = samples.findLastIndex(({ at }) => at <= from);
  const during = samples.slice(first, samples.findIndex(({ at }) => at >= to) + 1);
  const cost = {
    msPerGiB: Math.round((to - from) / gib),
    peakMiB: Math.round(Math.max(...during.map(({ kiB }) => kiB)) / 1024),
  };
  say(`${gib} GiB: ${JSON.stringify(cost)}`);
  return cost;
}

/** Reads from a daemon's log the checkpoints that it has taken of a task. Times are Unix milliseconds. */
async function checkpointsOf(
  { nodeDir }: LocalProvider,
  taskId: Hex,
): Promise<{ time: number; size: number }[]> {
  return (await readFile(join(nodeDir, "daemon.log"), "utf8"))
    .split("\n")
    .filter(
      (line) => line.endsWith('"snapshot-taken"}') && line.includes(taskId) && line.includes('"checkpoint"'),
    )
    .map((line) => JSON.parse(line));
}
