import { hideName, type Order, taskIdOf, taskRegistryAbi } from "@dekuper/protocol";
import { encodeFunctionData, type Hex, keccak256, parseEther, toHex } from "viem";
import { sendAs, type TestAccount, type TestChain } from "../packages/client/test/chain.ts";
import { anOffer, registerNode } from "../packages/client/test/operator.ts";

/** More runs than this need larger transactions to be quick, and more gas money than a new account has. */
const FEW_RUNS = 1_000;
const GAS_MONEY_PER_RUN = parseEther("0.001");

/** Gives a consumer `count` runs that have ended with results, at a node without an address. Returns their orders. */
export async function addEarlierRuns(
  chain: TestChain,
  consumer: TestAccount,
  count: number,
  name?: string,
): Promise<{ order: Order; taskId: Hex }[]> {
  const { network } = chain;
  const node = await registerNode(chain, chain.deployer.address, anOffer({ addresses: [] }));
  const atOnce = count > FEW_RUNS ? 40 : 10;
  if (count > FEW_RUNS)
    for (const { address } of [consumer, node])
      await chain.deployer.market.deposit(0n, { to: address, coin: BigInt(count) * GAS_MONEY_PER_RUN });
  const abi = taskRegistryAbi;
  const sendAll = (from: TestAccount, calls: readonly Hex[]) =>
    sendAs(network, from.key.account, {
      address: network.deployment.taskRegistry,
      abi,
      functionName: "multicall",
      args: [calls],
      gas: 16_000_000n,
    });
  const all: { order: Order; taskId: Hex }[] = [];
  const completeAll = (orders: typeof all) =>
    sendAll(
      node,
      orders.map(({ taskId }) =>
        encodeFunctionData({ abi, functionName: "complete", args: [taskId, 0n, taskId] }),
      ),
    );
  let before: typeof all = [];
  for (let first = 0; first < count; first += atOnce) {
    const orders = Array.from({ length: Math.min(atOnce, count - first) }, (_, at) => {
      const specDigest = keccak256(toHex(first + at));
      const label = hideName(name ?? `earlier-${first + at}`, consumer.key.reveal(), specDigest);
      const order = { specDigest, label, duration: 3_600, prepaid: 3_600 };
      return { order, taskId: taskIdOf(network.deployment, consumer.address, order) };
    });
    const created = orders.map(async ({ order, taskId }) => {
      const quote = await node.quote(taskId, 100_000n, { expiry: 2 ** 32 - 1 });
      return encodeFunctionData({ abi, functionName: "createTask", args: [order, [quote]] });
    });
    await Promise.all([sendAll(consumer, await Promise.all(created)), completeAll(before)]);
    all.push(...orders);
    before = orders;
  }
  await completeAll(before);
  return all;
}
