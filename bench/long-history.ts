import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "@dekuper/client/node";
import { bytesToHex } from "viem";
import { resultName } from "../packages/client/src/node/host/files.ts";
import { fullAccountOf } from "../packages/client/src/run/account-view.ts";
import { type TestAccount, type TestChain, testChainAt } from "../packages/client/test/chain.ts";
import { acceptStrangers } from "../test/kit/consent.ts";
import type { TestMarket } from "../test/kit/market.ts";
import { addEarlierRuns } from "./earlier-runs.ts";
import { openLocalMarket } from "./local-market.ts";
import { Project } from "./project.ts";
import { markdownTable, numberIn, quantile, type Report, say } from "./report.ts";

const FEW_RUNS = 100;
const REPEATS = 3;
const COMMANDS = ["show small", "show small --json", "list", "stop small"];

/** Compares the CPU time of commands for an account with `runs` ended runs and for one with few. */
export async function measureHistory(runs = 10_000): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1 });
  const chain = testChainAt(market.record.network, market.record.accounts.deployer.privateKey);
  const withRuns = async (name: string, count: number): Promise<Project> => {
    const user = await aUser(market, chain, name);
    await user.project.editAndRun();
    await repeatRun(chain, user, count);
    await user.project.run("list"); // fills the caches
    return user.project;
  };
  const [few, many] = [await withRuns("few", FEW_RUNS), await withRuns("many", runs)];
  const rows: [command: string, few: number, many: number, ratio: number][] = [];
  for (const command of COMMANDS) {
    const times: [number[], number[]] = [[], []];
    for (let round = 0; round < REPEATS; round++)
      for (const [at, project] of [few, many].entries()) times[at]?.push(await cpuMsOf(project, command));
    const [small, large] = [quantile(times[0], 0.5), quantile(times[1], 0.5)];
    rows.push([command, small, large, Number((large / small).toFixed(2))]);
  }
  const table = markdownTable(
    ["CPU time, ms", `${FEW_RUNS} runs`, `${runs.toLocaleString("en")} runs`, "ratio"],
    rows.map(([command, ...figures]) => [`\`dekuper ${command}\``, ...figures]),
  );
  const method = `Each account's runs are copies of one real run, with their own orders and records. All have ended, and none is managed. Medians of ${REPEATS}, in turns, with warm caches.`;
  const figures = Object.fromEntries(rows.map(([command, , , ratio]) => [command, ratio]));
  return { figures, section: { title: "Commands after many runs", table, method } };
}

async function cpuMsOf(project: Project, command: string): Promise<number> {
  const output = await project
    .shell(`TIMEFORMAT='user %U system %S'; { time dekuper ${command}; } 2>&1`)
    .output();
  return Math.round(1000 * (numberIn(output, /^user ([\d.]+)/m) + numberIn(output, / system ([\d.]+)$/m)));
}

interface User {
  readonly account: TestAccount;
  readonly stateFolder: string;
  readonly project: Project;
}

async function aUser({ state }: Pick<TestMarket, "state">, chain: TestChain, name: string): Promise<User> {
  const account = await chain.account({ balance: 100 });
  const dir = state.path(`user-${name}`);
  const networkFile = join(dir, "network.json");
  mkdirSync(dir);
  acceptStrangers(dir, chain.network);
  writeFileSync(
    networkFile,
    JSON.stringify({ ...chain.network, burnerKey: bytesToHex(account.key.reveal()) }),
  );
  const project = new Project({ state: { dir, networkFile } }, "small", {
    template: "batch",
    storage: "64Mi",
  });
  return { account, stateFolder: dir, project };
}

/** Multiplies a user's only run: each copy has an order of its own on the chain, its records, and its result in the project. */
async function repeatRun(
  chain: TestChain,
  { account, stateFolder, project }: User,
  count: number,
): Promise<void> {
  say(`adding ${count} earlier runs`);
  await using dekuper = await connect({ network: chain.network, key: account.key, stateFolder });
  const [real] = await fullAccountOf(dekuper).records();
  if (real?.run === undefined || real.folder === undefined) throw new Error("The run has left no record.");
  const { name, run, createdAt } = real;
  const orders = await addEarlierRuns(chain, account, count - 1, name);
  for (const [at, { taskId, order }] of orders.entries()) {
    const folder = project.path(resultName({ name, taskId }));
    cpSync(real.folder, folder, { recursive: true });
    const leases = run.leases.map((lease) => ({ ...lease, taskId }));
    await fullAccountOf(dekuper).host.store.save({
      ...{ ...real, id: taskId, createdAt: createdAt + at + 1, folder },
      run: { ...run, taskId, orders: [taskId], order, leases },
    });
  }
}
