import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { logPath } from "../../packages/client/src/data/sink.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { until } from "../../test/kit/until.ts";
import { root } from "../../test/lib/run-suite.ts";
import { DaemonMeter } from "../daemon-meter.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, type Report, rounded, say } from "../report.ts";
import { UPTIME_COMMAND, uptimeMs } from "../uptime.ts";

const MACHINES = 4;
const SIZES = { few: 16, many: 128 };

/** What one run cost. */
export interface RunCost {
  readonly workers: number;
  /** From Enter until the last worker's command runs, and until the result is on the disk. */
  readonly startSeconds: number;
  readonly resultSeconds: number;
  readonly peakMiB: number;
  readonly perWorker: {
    readonly startMs: number;
    readonly apiCalls: number;
    readonly daemonCpuMs: number;
  };
}

/** Runs a small and a large task by `dekuper run`, on one cluster of several machines. */
export async function measureWorkers(): Promise<Report> {
  return workersReport(await costsOf(SIZES));
}

export async function costsOf(sizes: typeof SIZES): Promise<{ few: RunCost; many: RunCost }> {
  await using market = await openLocalMarket({ providers: 1, machines: MACHINES });
  const daemon = new DaemonMeter(market.state);
  const run = (workers: number) => timeRun(market, daemon, workers);
  await run(MACHINES); // a cold start would flatter the large run
  return { few: await run(sizes.few), many: await run(sizes.many) };
}

async function timeRun({ state }: TestMarket, daemon: DaemonMeter, workers: number): Promise<RunCost> {
  await until("the end of the last lease", async () => (await daemon.status()).leases.length === 0);
  const [file, to] = [state.path("task.yaml"), state.path(`result-${workers}`)];
  const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "10m" };
  await writeFile(file, JSON.stringify({ template: "batch", command: UPTIME_COMMAND, workers, resources }));
  daemon.resetPeak();
  const before = { apiCalls: await daemon.apiCalls(), cpuMs: daemon.cpuMs(), at: uptimeMs() };
  await promisify(execFile)(
    process.execPath,
    [join(root, "cli/bin/dekuper.mjs"), "run", file, "--new", "--yes", "--to", to],
    { env: { ...process.env, DEKUPER_STATE: state.dir, DEKUPER_NETWORK: state.networkFile } },
  );
  const resultMs = uptimeMs() - before.at;
  const startMs = (await lastStartIn(to, workers)) - before.at;
  const cost = {
    workers,
    startSeconds: rounded(startMs / 1_000),
    resultSeconds: rounded(resultMs / 1_000),
    peakMiB: daemon.peakMiB(),
    perWorker: {
      startMs: Math.round(startMs / workers),
      apiCalls: rounded(((await daemon.apiCalls()) - before.apiCalls) / workers),
      daemonCpuMs: Math.round((daemon.cpuMs() - before.cpuMs) / workers),
    },
  };
  say(JSON.stringify(cost));
  return cost;
}

/** Returns the uptime at which the last command ran. Throws unless the result has each worker's line. */
async function lastStartIn(result: string, workers: number): Promise<number> {
  const logs = Array.from({ length: workers }, (_, rank) => logPath(rank));
  const texts = await Promise.all(logs.map((name) => readFile(join(result, name), "utf8")));
  return Math.max(...texts.map((text) => uptimeMs(text)));
}

function workersReport({ few, many }: { few: RunCost; many: RunCost }): Report {
  const row = (name: string, of: (cost: RunCost) => number) => [
    name,
    of(few),
    of(many),
    rounded(of(many) / of(few)),
  ];
  const table = markdownTable(
    ["", `${few.workers} workers`, `${many.workers} workers`, "ratio"],
    [
      row("from Enter until all commands run, s", (cost) => cost.startSeconds),
      row("from Enter to the result, s", (cost) => cost.resultSeconds),
      row("the daemon's peak memory, MiB", (cost) => cost.peakMiB),
      row("start time per worker, ms", (cost) => cost.perWorker.startMs),
      row("the daemon's Kubernetes API calls per worker", (cost) => cost.perWorker.apiCalls),
      row("the daemon's CPU time per worker, ms", (cost) => cost.perWorker.daemonCpuMs),
    ],
  );
  const method = `Each size is one \`dekuper run\`, after a warm-up run. Each worker is a real pod that prints one line. The cluster's ${MACHINES} kubelets share one machine's cores with the control plane, the chain and the daemon, so most of the time goes to starting containers. Kubelets and containerd collect usage once a minute, less often than by default. Separate machines have not been measured.`;
  const growth = rounded(many.perWorker.startMs / few.perWorker.startMs);
  return {
    figures: { workers: { growth, few, many } },
    section: { title: `${many.workers} workers on one machine`, table, method },
  };
}
