import { DekuperError, taskIdOf } from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import type { Market } from "../../src/chain/market.ts";
import type { MarketNode } from "../../src/chain/nodes.ts";
import { MINE_TIMEOUT_MS } from "../../src/chain/pending.ts";
import type { SentTransaction } from "../../src/chain/send.ts";
import { aNetwork } from "../builders.ts";
import type { Call, Chain } from "./chain.ts";
import type { Program } from "./program.ts";

const { images } = aNetwork();
export const NETWORK = aNetwork({
  images: { ...images, dekuper: `ghcr.io/dekuper/node@sha256:${"ab".repeat(32)}` },
});
export const TOKEN = { symbol: "USDC", decimals: 6 };
const SENT: SentTransaction = { hash: zeroHash, gasUsed: 0n, block: 0n };

/** What the stand-ins for allowances use of a market, in the place of the token. */
export interface Lists {
  entriesOf(list: Address): Promise<readonly bigint[]>;
  append(list: Address, position: number, value: bigint): Promise<unknown>;
}

export interface Connection {
  readonly program: Program;
  readonly chain: Chain;
  readonly nodes: readonly MarketNode[];
  /** Called when an order leaves the machine. */
  onOrderSent(taskId: Hex): void;
}

const outage = () => new DekuperError("RPC_UNAVAILABLE", "No answer from the RPC.");

export function readChain<Value>(program: Program, chain: Chain, look: () => Value): Promise<Value> {
  return program.read(() => {
    const isDown = program.world.now < Math.max(chain.outageUntil, program.outageUntil);
    if (isDown && !program.isReliable) throw outage();
    return look();
  });
}

/** The market as one key of one process reaches it, through an RPC that fails at times. */
export function marketOf({ program, chain, nodes, onOrderSent }: Connection, account: Address): Market {
  const { world } = program;
  const { random, clock } = world;
  const read = <Value>(look: () => Value): Promise<Value> => readChain(program, chain, look);
  const send = async (call: Call, onSent?: () => void): Promise<SentTransaction> => {
    const error = await read(call.objection);
    if (error !== undefined) {
      const code = error === "InsufficientBalance" ? "INSUFFICIENT_FUNDS" : "TRANSACTION_REVERTED";
      throw new DekuperError(code, `The contract refuses ${call.what}: ${error}.`, { details: { error } });
    }
    if (chain.withoutGas.has(account)) throw new DekuperError("INSUFFICIENT_GAS", "The key has no gas.");
    const fate =
      !program.isReliable && world.isUnlucky(0.2)
        ? random.pick(["late", "never", "unconfirmed"] as const)
        : undefined;
    const minedMs = fate === undefined ? random.between(200, 2_000) : random.between(2_000, 70_000);
    let isReverted = false;
    await program.effect(`sending ${call.what}`, () => {
      program.note(`sends ${call.what}${fate ? `, which is mined ${fate}` : ""}`, fate && `mined ${fate}`);
      onSent?.();
      const delayMs = fate === "never" ? MINE_TIMEOUT_MS : fate && minedMs;
      if (delayMs) program.delayedUntil = Math.max(program.delayedUntil, world.now + delayMs / 1_000);
      if (fate === "never") return;
      clock.after(minedMs, () => {
        isReverted = call.objection() !== undefined;
        if (!isReverted) chain.mine(call);
      });
    });
    if (fate === "unconfirmed") throw outage();
    await program.wait(fate === "never" ? MINE_TIMEOUT_MS : minedMs + random.between(0, 500));
    if (fate === "never") throw new DekuperError("TRANSACTION_STUCK", `${call.what} was not mined in time.`);
    if (!(await read(() => isReverted))) return SENT;
    const reverted = { details: { hash: zeroHash }, retryable: true };
    throw new DekuperError("TRANSACTION_REVERTED", `${call.what} was mined but reverted.`, reverted);
  };
  const market = {
    network: NETWORK,
    publicClient: {
      getBalance: ({ address }: { address: Address }) => read(() => BigInt(chain.withCoin.has(address))),
    } as never,
    wallet: { account: { address: account }, sendCoin: (to: Address) => send(chain.sendCoin(to)) } as never,
    check: () => read(() => undefined),
    revision: async () => 2,
    requireRevision: async () => undefined,
    reclaim: async () => undefined,
    token: async () => TOKEN as never,
    coinFor: () => read(() => 1n),
    head: () => read(() => ({ number: chain.height, timestamp: BigInt(world.now) }) as never),
    nodes: () => read(() => [...nodes]),
    node: (node) => read(() => nodes.find(({ address }) => address === node) as MarketNode),
    funds: (of) =>
      read(() => ({ free: chain.free(of), tokens: chain.tokens.get(of) ?? 0n, coin: 9n }) as never),
    task: (taskId) =>
      read(() => {
        const lease = chain.leases.get(taskId);
        return (
          lease && { consumer: lease.consumer, startedAt: lease.orderedAt, prepaid: lease.order.prepaid }
        );
      }),
    lease: (taskId) =>
      read(() => {
        const lease = chain.leases.get(taskId);
        if (lease === undefined || lease.stage === "over") return undefined;
        const { node, ratePerHour, orderedAt, endsAt } = lease;
        return { node, payee: node, ratePerHour, paidUntil: orderedAt, fundedUntil: endsAt, endsAt };
      }),
    run: (taskId) =>
      read(() => {
        const lease = chain.leases.get(taskId);
        if (lease === undefined) throw new DekuperError("NOT_FOUND", `There is no task ${taskId}.`);
        return chain.summaryOf(lease);
      }),
    resultsOf: ({ taskId }) => read(() => chain.leases.get(taskId)?.results),
    runs: (of) =>
      read(() =>
        [...chain.leases.values()]
          .filter(({ consumer }) => consumer === of)
          .map((lease) => chain.summaryOf(lease))
          .reverse(),
      ),
    createTask: async (order, [quote]) => {
      const taskId = taskIdOf(NETWORK.deployment, account, order);
      const call = chain.order(taskId, account, order, quote as NonNullable<typeof quote>);
      chain.senders.set(taskId, program);
      return { ...(await send(call, () => onOrderSent(taskId))), taskId };
    },
    stopLeases: (taskId) => send(chain.stop(taskId, account)),
    extendLeases: ([lease]) => {
      const { taskId, extension } = lease as NonNullable<typeof lease>;
      return send(chain.extend(taskId, account, extension));
    },
    withdraw: (amount, to = account) => send(chain.withdraw(amount, account, to)),
    deposit: (amount, options) => send(chain.deposit(amount, account, options?.to ?? account)),
  } satisfies Partial<Market>;
  const lists: Lists = {
    entriesOf: (list) => read(() => chain.lists.get(list) ?? []),
    append: (list, position, value) => send(chain.append(list, position, value)),
  };
  return { ...market, lists } as Partial<Market> as Market;
}
