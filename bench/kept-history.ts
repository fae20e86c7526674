import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "@dekuper/client/node";
import { bytesToHex } from "viem";
import { resultName } from "../packages/client/src/node/host/files.ts";
import { type TestAccount, type TestChain, testChainAt } from "../packages/client/test/chain.ts";
import { acceptStrangers } from "../test/kit/consent.ts";
import type { TestMarket } from "../test/kit/market.ts";
import { addEarlierRuns } from "./earlier-runs.ts";
import { Project } from "./project.ts";
import { quantile, say } from "./report.ts";

export const EARLIER_RUNS = 1_000;

/**
 * Times runs on a kept machine for two users in turns: a new one, and one whose project has had `EARLIER_RUNS` runs. Returns the
 * medians, in milliseconds.
 */
export async function timeWithHistory(
  market: Pick<TestMarket, "state" | "record">,
  runs: number,
): Promise<{ readonly noneMs: number; readonly historyMs: number }> {
  const { network, accounts } = market.record;
  const chain = testChainAt(network, accounts.deployer.privateKey);
  const [fresh, old] = [await aUser(market, chain, "fresh"), await aUser(market, chain, "old")];
  await old.project.editAndRun();
  await repeatRun(chain, old, EARLIER_RUNS);
  const times: [number[], number[]] = [[], []];
  for (let run = 0; run <= runs + 1; run++)
    for (const [at, { project }] of [fresh, old].entries())
      times[at]?.push(await project.editAndRun("--keep", "15m"));
  for (const { project } of [fresh, old]) await project.run("stop");
  // The first run hires, and the second fills caches.
  return { noneMs: quantile(times[0].slice(2), 0.5), historyMs: quantile(times[1].slice(2), 0.5) };
}

interface User {
  readonly account: TestAccount;
  readonly stateFolder: string;
  readonly project: Project;
}

export async function aUser(
  { state }: Pick<TestMarket, "state">,
  chain: TestChain,
  name: string,
): Promise<User> {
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
export async function repeatRun(
  chain: TestChain,
  { account, stateFolder, project }: User,
  count: number,
): Promise<void> {
  say(`adding ${count} earlier runs`);
  await using dekuper = await connect({ network: chain.network, key: account.key, stateFolder });
  const [real] = await dekuper.account.records();
  if (real?.run === undefined || real.folder === undefined) throw new Error("The run has left no record.");
  const { name, run, createdAt } = real;
  const orders = await addEarlierRuns(chain, account, count - 1, name);
  for (const [at, { taskId, order }] of orders.entries()) {
    const folder = project.path(resultName({ name, taskId }));
    cpSync(real.folder, folder, { recursive: true });
    const leases = run.leases.map((lease) => ({ ...lease, taskId }));
    await dekuper.account.host.store.save({
      ...{ ...real, id: taskId, createdAt: createdAt + at + 1, folder },
      run: { ...run, taskId, orders: [taskId], order, leases },
    });
  }
}
