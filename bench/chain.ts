import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Network } from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import { DEV_DEPLOYER } from "../devnet/market/src/chain.ts";
import { startSimulatedNode } from "../frontend/test/simulated-node.ts";
import { deployMarket, type TestAccount, testChainAt } from "../packages/client/test/chain.ts";
import { scratchFolder } from "../packages/protocol/test/scratch.ts";
import { BLOCKS, startChain, startStrictRpc } from "../test/chain/public-chain.ts";
import { restartDaemon } from "../test/kit/faults.ts";
import { User } from "../test/kit/user.ts";
import { cleanedUp } from "./clean-up.ts";
import { compileContracts } from "./contracts.ts";
import { addEarlierRuns } from "./earlier-runs.ts";
import { openLocalMarket } from "./local-market.ts";
import { markdownTable, quantile, type Report, say } from "./report.ts";

type Hooks = Parameters<typeof startChain>[0];
type CommandCalls = Record<"run" | "list" | "show" | "stop" | "withdraw", number>;
type Calls = CommandCalls & { daemonStart: number };

const EARLIER_RUNS = 100;
const IDLE_MINUTES = 3;
/** Alchemy's compute units for each method, and those of its free plan in a month. */
const UNITS: Readonly<Record<string, number>> = {
  eth_getLogs: 60,
  eth_call: 26,
  eth_blockNumber: 10,
  eth_maxPriorityFeePerGas: 10,
};
const OTHER_UNITS = 20;
const FREE_UNITS = 30_000_000;
const MONTH_MINUTES = 31 * 24 * 60;

/** Counts the RPC calls of everyday commands and of the daemon, in a market of an hour and in one of a year. */
export async function measureChain(runs = 3): Promise<Report> {
  await compileContracts();
  await using ends = await cleanedUp(async () => new AsyncDisposableStack());
  const hooks = { after: (end: () => unknown) => ends.defer(async () => void (await end())) } as Hooks;
  const { rpcUrl } = await startChain(hooks, { rules: "osaka" });
  const chain = testChainAt(await deployMarket(rpcUrl, "test/UsdcLike"));
  const where = { rpcUrl, deployerKey: DEV_DEPLOYER.privateKey, deployment: chain.network.deployment };
  const fixture = ends.use(await openLocalMarket({ ...where, providers: 1 }));
  const node = await startSimulatedNode(chain, { name: "Bench" });
  hooks.after(() => node.stop());
  const samples: Record<keyof typeof BLOCKS, Calls[]> = { hour: [], year: [] };
  let asked: readonly string[] = [];
  for (let round = 0; round < runs; round++)
    for (const age of ["hour", "year"] as const) {
      say(`a market of one ${age}, round ${round + 1} of ${runs}`);
      const consumer = await chain.account({ balance: 100 });
      await addEarlierRuns(chain, consumer, EARLIER_RUNS);
      const rpc = await startStrictRpc(hooks, rpcUrl, BLOCKS[age]);
      const network = { ...chain.network, local: false, rpcUrls: [rpc.url] };
      const calls = await countCommands(network, consumer, node.address, () => rpc.asked.length);
      const before = rpc.asked.length;
      await restartDaemon(fixture, fixture.provider(0), { DEKUPER_ORACLE_RPC_URLS: `[${rpc.url}]` });
      samples[age].push({ ...calls, daemonStart: rpc.asked.length - before });
      asked = rpc.asked;
    }
  say(`an idle daemon, for ${IDLE_MINUTES} minutes`);
  const before = asked.length;
  await sleep(IDLE_MINUTES * 60_000);
  const idle = asked.slice(before);
  const units = idle.reduce((sum, method) => sum + (UNITS[method] ?? OTHER_UNITS), 0);
  const [young, old] = [medianOf(samples.hour), medianOf(samples.year)];
  const idlePerMinute = Number((idle.length / IDLE_MINUTES).toFixed(1));
  const shareOfFreePlan = Number((((units / IDLE_MINUTES) * MONTH_MINUTES) / FREE_UNITS).toFixed(2));
  const names = {
    run: "`run`",
    list: "`list`",
    show: "`show`",
    stop: "`stop --now`",
    withdraw: "`account withdraw`",
    daemonStart: "a daemon's restart",
  };
  const rows = Object.entries(names).map(([key, name]) => [
    name,
    young[key as keyof Calls],
    old[key as keyof Calls],
  ]);
  const method = `The consumer has ${EARLIER_RUNS} earlier runs and an empty state folder, and each count is the median of ${runs}. The chain is geth under Osaka's rules, with one block per second. A proxy serves 10 blocks of logs at a time, prunes all earlier history, and adds ${BLOCKS.hour.toLocaleString("en")} or ${BLOCKS.year.toLocaleString("en")} empty blocks. Commands that wait for a block vary by a few calls. \`run\` launches a task that exits at once, at a provider whose pods are processes.\n\nAn idle daemon makes ${idlePerMinute} calls a minute, which is ${Math.round(100 * shareOfFreePlan)} % of Alchemy's free 30 million compute units a month.`;
  const table = markdownTable(["", "after an hour", "after a year"], rows);
  return {
    figures: { young, old, idlePerMinute, shareOfFreePlan },
    section: { title: "RPC calls as a market ages", table, method },
  };
}

async function countCommands(
  network: Network,
  { key }: TestAccount,
  provider: Hex,
  calls: () => number,
): Promise<CommandCalls> {
  const task = (name: string, command: string) =>
    JSON.stringify({
      name,
      template: "batch",
      command,
      resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "10m" },
    });
  const images = { busybox: `registry.test/busybox@sha256:${"0".repeat(64)}` };
  const files = {
    "network.json": JSON.stringify({ ...network, images }),
    "short.yaml": task("short", "true"),
    "long.yaml": task("long", "echo $((6 * 7)) begun; sleep 600"),
  };
  const folder = scratchFolder(files);
  const env = { DEKUPER_NETWORK: join(folder, "network.json"), DEKUPER_KEY: bytesToHex(key.reveal()) };
  const count = async (...args: string[]): Promise<number> => {
    const before = calls();
    await new User({ env }).json(...args);
    return calls() - before;
  };
  const run = await count(
    "run",
    join(folder, "short.yaml"),
    "--trust",
    "anyone",
    "--to",
    join(folder, "short"),
  );
  const [list, show] = [await count("list"), await count("show", "short")];
  const follower = new User({ env }).start(
    "run",
    join(folder, "long.yaml"),
    "--trust",
    "anyone",
    "--to",
    join(folder, "long"),
    "--only",
    provider,
  );
  await follower.until(/42 begun/);
  follower.child.kill("SIGKILL");
  await follower.ended;
  await sleep(1_000); // its last calls arrive
  return {
    run,
    list,
    show,
    stop: await count("stop", "long", "--now"),
    withdraw: await count("account", "withdraw", "1"),
  };
}

function medianOf(samples: readonly Calls[]): Calls {
  const keys = Object.keys(samples[0] ?? {}) as (keyof Calls)[];
  return Object.fromEntries(
    keys.map((key) => [
      key,
      quantile(
        samples.map((calls) => calls[key]),
        0.5,
      ),
    ]),
  ) as Calls;
}
