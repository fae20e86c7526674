import { createMarket } from "@dekuper/client";
import { type Network, type Order, taskIdOf } from "@dekuper/protocol";
import { bytesToHex, type Hex, parseEther } from "viem";
import { newSpendingKey } from "../../packages/client/src/model/keys.ts";
import { mint, type TestAccount, testChainAt } from "../../packages/client/test/chain.ts";
import { type Operator, registerNode } from "../../packages/client/test/operator.ts";

export type LifeGas = Record<"createTask" | "claim" | "complete", bigint>;

export const aDigest = (): Hex => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));

/** Orders a lease that is paid an hour ahead, so that each claim also locks money. */
export async function hire({ market, address }: TestAccount, node: Operator, nonce?: bigint) {
  const order: Order = { specDigest: aDigest(), label: aDigest(), duration: 86_400, prepaid: 3_600 };
  const quote = await node.quote(taskIdOf(market.network.deployment, address, order), 16_000_000n, { nonce });
  return market.createTask(order, [quote]);
}

/** Sends each call of a market that nobody has used yet, and returns the gas of their receipts. */
export async function readReceipts(network: Network) {
  const chain = testChainAt(network);
  const { publicClient } = createMarket({ network });
  const { transactions } = await publicClient.getBlock({ blockHash: network.deployment.deploymentBlockHash });
  const founding = await publicClient.getTransactionReceipt({ hash: transactions[0] ?? "0x" });
  const newcomer = () => newSpendingKey().account.address;
  await mint(network, chain.deployer.address, 1);
  const deposit = await chain.deployer.market.deposit(1_000_000n, { to: newcomer(), coin: parseEther("1") });
  const consumer = await chain.account({ balance: 100 });
  const node = await registerNode(chain, newcomer());
  // Without a claim, `complete` is the first call that pays.
  const first = await hire(consumer, node);
  const firstComplete = await node.complete(first.taskId, aDigest());
  // A daemon uses its slot for quotes again.
  const { taskId, gasUsed: createTask } = await hire(consumer, node, 1n);
  const claim = await node.claim(taskId);
  const checkpoint = (await node.claim(taskId, aDigest())) - claim;
  const later: LifeGas = { createTask, claim, complete: await node.complete(taskId, aDigest()) };
  const stop = await consumer.market.stopLeases((await hire(consumer, node)).taskId);
  return {
    ...{ consumer, node, later, checkpoint },
    founding: founding.gasUsed,
    deposit: deposit.gasUsed,
    register: node.registerGas,
    first: { createTask: first.gasUsed, complete: firstComplete },
    stop: stop.gasUsed,
  };
}
