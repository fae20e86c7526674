import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type NodeDekuper } from "@dekuper/client/node";
import type { Network } from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import { admitConsumers } from "../../devnet/market/src/admission.ts";
import { mineEverySecond, rpc } from "../../devnet/market/src/chain.ts";
import { resultName } from "../../packages/client/src/node/host/files.ts";
import { fullAccountOf } from "../../packages/client/src/run/account-view.ts";
import { type TestAccount, type TestChain, testChainAt } from "../../packages/client/test/chain.ts";
import { acceptStrangers } from "../../test/kit/consent.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { killSupervisors } from "../../test/kit/supervisors.ts";
import { addEarlierRuns } from "../earlier-runs.ts";
import { Project } from "../project.ts";
import { say } from "../report.ts";

/** A user whose runs are all named `small`, and have all left their results in one project. */
export interface History {
  readonly network: Network;
  readonly account: TestAccount;
  readonly project: Project;
  /** The run that a provider really ran. The others are its copies. */
  readonly real: { readonly id: Hex; readonly folder: string };
}

export const connectAs = ({ network, account, project }: Omit<History, "real">): Promise<NodeDekuper> =>
  connect({ network, key: account.key, stateFolder: project.stateDir });

/** Makes a user with `count` ended runs. Each copy has an order of its own on the chain, a record, and a result folder. */
export async function historyOf(market: TestMarket, count: number): Promise<History> {
  const chain = testChainAt(market.record.network, market.record.accounts.deployer.privateKey);
  const user = await aUser(market, chain, `user-with-${count}-runs`);
  await user.project.run("run", "task.yaml");
  await using dekuper = await connectAs(user);
  const [real] = await fullAccountOf(dekuper).records();
  if (real?.run === undefined || real.folder === undefined) throw new Error("The run has left no record.");
  const { name, run, createdAt } = real;
  say(`ordering ${count} runs`);
  const [rpcUrl = ""] = user.network.rpcUrls;
  await rpc(rpcUrl, "evm_setAutomine", [true]);
  const orders = await addEarlierRuns(chain, user.account, count - 1, name);
  await mineEverySecond(rpcUrl);
  say(`saving ${count} records and results`);
  for (const [at, { taskId, order }] of orders.entries()) {
    const folder = user.project.path(resultName({ name, taskId }));
    cpSync(real.folder, folder, { recursive: true });
    const leases = run.leases.map((lease) => ({ ...lease, taskId }));
    await fullAccountOf(dekuper).host.store.save({
      ...{ ...real, id: taskId, createdAt: createdAt + at + 1, folder },
      run: { ...run, taskId, orders: [taskId], order, leases },
    });
  }
  return { ...user, real: { id: run.taskId, folder: real.folder } };
}

async function aUser(market: TestMarket, chain: TestChain, name: string): Promise<Omit<History, "real">> {
  const { network } = chain;
  const account = await chain.account({ balance: 100 });
  await admitConsumers(market.state, [account.address]);
  const dir = market.state.path(name);
  const networkFile = join(dir, "network.json");
  mkdirSync(dir);
  acceptStrangers(dir, network);
  writeFileSync(networkFile, JSON.stringify({ ...network, burnerKey: bytesToHex(account.key.reveal()) }));
  market.use({ [Symbol.asyncDispose]: async () => killSupervisors(dir, network) });
  const project = new Project({ state: { dir, networkFile } }, "small", {
    template: "batch",
    storage: "64Mi",
  });
  project.write({ "job.sh": "echo step 1 loss 0.5 | tee result.txt\n" });
  project.task("live", "sleep 600", { inputs: ["."] });
  return { network, account, project };
}
