import {
  createMarket,
  findOffers,
  prepareTask,
  type SpendingKey,
  spendingKeyOf,
  startRun,
  walletClientOf,
  watchRun,
} from "@dekuper/client";
import { createNodeLinks } from "@dekuper/client/node";
import type { Network } from "@dekuper/protocol";
import { memoryRuns } from "../packages/client/test/memory-stores.ts";
import { BareJobs } from "./bare-jobs.ts";
import { openLocalMarket } from "./local-market.ts";
import { markdownTable, quantile, type Report } from "./report.ts";
import { UPTIME_COMMAND, uptimeMs } from "./uptime.ts";

/**
 * Measures the time from the order's block to the command's first output. Beside it, in turns and on the same cluster, the time
 * from `kubectl create` of a Job to the first output of the same command.
 */
export async function measureLatency(runs: number): Promise<Report> {
  await using local = await openLocalMarket({ providers: 1 });
  const { network, accounts, providers } = local.record;
  const bare = await BareJobs.open(providers[0]?.kubeconfig ?? "", network.images.busybox ?? "");
  const consumer = new Consumer(network, spendingKeyOf(accounts.consumer.privateKey));
  const times = { ours: [] as number[], bare: [] as number[] };
  try {
    // The first of each fills caches and does not count.
    for (let run = 0; run <= runs; run++) {
      const pair = { ours: await consumer.measureRun(), bare: await bare.measureJob() };
      process.stderr.write(`run ${run} of ${runs}: ours ${pair.ours} ms, bare ${pair.bare} ms\n`);
      if (run === 0) continue;
      times.ours.push(pair.ours);
      times.bare.push(pair.bare);
    }
  } finally {
    await consumer.stop();
  }
  const figures = (values: readonly number[]) => ({
    p50Ms: quantile(values, 0.5),
    p95Ms: quantile(values, 0.95),
  });
  const json = { runs, ours: figures(times.ours), bare: figures(times.bare) };
  const table = markdownTable(
    ["", "p50, ms", "p95, ms"],
    [
      ["order mined → first output", json.ours.p50Ms, json.ours.p95Ms],
      ["`kubectl create` of a Job → first output", json.bare.p50Ms, json.bare.p95Ms],
    ],
  );
  const note = `${runs} runs of each, in turns. Blocks come each second. The pod waits before the order is sent.`;
  return { name: "latency", title: "From the order to the first output", table: `${table}\n\n${note}`, json };
}

/** Orders tasks, and knows when each block was mined. */
class Consumer {
  readonly #market;
  readonly #links;
  readonly #key: SpendingKey;
  readonly #blocks = new Map<bigint, number>();
  readonly #watch: NodeJS.Timeout;

  constructor(network: Network, key: SpendingKey) {
    this.#key = key;
    this.#market = createMarket({ network, wallet: walletClientOf(network, key.account) });
    this.#links = createNodeLinks({ network, key, directory: this.#market.directory });
    this.#watch = setInterval(async () => {
      const at = uptimeMs();
      const number = await this.#market.publicClient.getBlockNumber({ cacheTime: 0 }).catch(() => undefined);
      if (number !== undefined && !this.#blocks.has(number)) this.#blocks.set(number, at);
    }, 20);
  }

  /** Runs a task. Returns the milliseconds between its order's block and its first output. */
  async measureRun(): Promise<number> {
    const from = { market: this.#market, links: this.#links };
    const task = await prepareTask({
      file: {
        name: "latency",
        template: "batch",
        command: UPTIME_COMMAND,
        resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "1m" },
      },
      network: this.#market.network,
      token: await this.#market.token(),
      key: this.#key,
    });
    const { offers, declined } = await findOffers({ ...from, task });
    if (offers.length === 0) throw new Error(`no offer: ${declined.map(({ words }) => words).join("; ")}`);
    let hash: `0x${string}` | undefined;
    const run = await startRun({
      ...from,
      key: this.#key,
      store: memoryRuns(),
      task,
      offers,
      onProgress: (progress) => {
        if (progress.step === "ordered") hash = progress.transaction;
      },
    });
    if (hash === undefined) throw new Error("the order was not sent");
    const { blockNumber } = await this.#market.publicClient.getTransactionReceipt({ hash });
    const minedAt = this.#blocks.get(blockNumber);
    if (minedAt === undefined) throw new Error(`block ${blockNumber} was not seen`);
    let log = "";
    for await (const event of watchRun({ ...from, key: this.#key, run }))
      if (event.kind === "log") log += new TextDecoder().decode(event.bytes);
    return uptimeMs(log) - minedAt;
  }

  async stop(): Promise<void> {
    clearInterval(this.#watch);
    await this.#links.stop();
  }
}
