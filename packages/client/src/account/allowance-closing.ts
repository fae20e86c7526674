/**
 * Closes allowances. Stopping a run needs only the task registry and gas, so it comes first, and no failure of another step
 * prevents it. Every step reads the chain before it acts, so closing again resumes whatever is left.
 */
import {
  DekuperError,
  endedBecause,
  inParallel,
  isDekuperError,
  MIN_SECONDS,
  msg,
  onCommandLine,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { untilNextBlock } from "../chain/confirmation.ts";
import { AS_STEP } from "../chain/payments.ts";
import { lockedForRuns, type RunSummary } from "../chain/runs.ts";
import { stopOnChain, stopRun } from "../lease/order/stop.ts";
import type { SpendingKey } from "../model/keys.ts";
import { addressOf, type Signer, transferToAccount } from "../transport/signer.ts";
import { type Allowance, activeOrdersOf, controllerOrdersOf, withDescendants } from "./allowance.ts";
import { prepareKey } from "./allowance-gas.ts";
import { markClosed } from "./allowance-ledgers.ts";
import { sendAllCoin } from "./move-balance.ts";
import { revokeVoucher } from "./older-contracts/token-allowances.ts";

/** A holder can order again with the money that a stop frees. Each round of stops can cost the parent gas, hence the limit. */
const MAX_ROUNDS = 3;
/** A holder can create allowances too. Closing each one costs the parent gas, so one call closes at most this many. */
const MAX_NESTED_ALLOWANCES = 100;
/** Kept low, because concurrent transactions of one key compete for nonces, and each gives up after ten attempts. */
const MAX_PARALLEL_STOPS = 4;

export interface CloseOptions {
  /** True to end billing immediately. The runs' latest output is lost. */
  readonly now?: boolean | undefined;
  /** @internal Who stopped the runs, as shown in their status. */
  readonly by?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** `amount` and `locked` are in token base units, `coin` is in wei. */
export interface ClosingResult {
  /** Number of orders that were stopped. */
  readonly stopped: number;
  /** The amount returned to the parent. */
  readonly amount: bigint;
  readonly coin: bigint;
  /** Money that providers have not settled yet, or that the token did not release. Close again later to collect it. */
  readonly locked: bigint;
  /** Why the token refused a refund, for example because it is paused. Billing has ended all the same. */
  readonly refundProblem?: string;
}

interface ClosingAccount {
  /** The account's keys, starting with the current one, which pays the gas and gets the refunds. */
  readonly signers: readonly [Signer, ...Signer[]];
  signerOf(key: SpendingKey): Signer;
  childrenOf(keys: readonly SpendingKey[], depth: number): Promise<Allowance[]>;
}

/** An order with the leases that are still being billed, and the key that can stop them. */
interface BilledOrder {
  readonly signer: Signer;
  readonly run: RunSummary;
}

/** One attempt to close some of an account's allowances, together with all that their holders have created. */
export class Closing {
  readonly #account: ClosingAccount;
  readonly #parent: Signer;
  readonly #targets: readonly Allowance[];
  readonly #options: CloseOptions;
  readonly #holders: Map<Address, Signer>;
  readonly #stopped = new Set<Hex>();
  /** The nested allowances beyond `MAX_NESTED_ALLOWANCES`. */
  #deferred: Allowance[] = [];
  #amount = 0n;
  #coin = 0n;
  /** The latest round's first failure of each step. */
  #failures: Partial<Record<"stop" | "mark" | "refund", DekuperError | undefined>> = {};

  constructor(account: ClosingAccount, targets: readonly Allowance[], options: CloseOptions) {
    this.#account = account;
    this.#parent = account.signers[0];
    this.#targets = targets;
    this.#options = options;
    this.#holders = new Map(targets.map(({ address, key }) => [address, account.signerOf(key)]));
  }

  /** Throws if a run is still being billed or an allowance is still open, but only after doing all that it can. */
  async run(): Promise<ClosingResult> {
    let orders = await this.#findBilledOrders();
    let rounds = 0;
    do {
      this.#failures = {};
      await this.#stop(orders);
      await this.#markAndRefund();
      // A lease that somebody else has just stopped runs again if the chain drops that block.
      await untilNextBlock(this.#parent.market, this.#options.signal);
      orders = await this.#findBilledOrders();
      if (orders.length > 0) continue;
      // If the token has refused the refund, an order that is still on its way has the money to start. Taking back the gas
      // settles that: the key's earlier transactions are mined first, and later ones cannot pay for themselves.
      await this.#collectGas();
      orders = await this.#findBilledOrders();
    } while (orders.length > 0 && ++rounds < MAX_ROUNDS);
    const { stop, mark, refund } = this.#failures;
    if (orders.length > 0 || this.#deferred.some((one) => activeOrdersOf(one).running > 0))
      throw (
        stop ??
        new DekuperError(
          "WRONG_STATE",
          "The allowance's holder has started more runs, which are still being billed.",
          {
            hint: msg`Close it again${onCommandLine(", with --now")}.`,
          },
        )
      );
    await this.#revokeVouchers();
    if (mark !== undefined) throw unfinished("the allowance is still open", mark);
    if (refund !== undefined && !isRefusal(refund)) throw unfinished("its money has not come back", refund);
    const locked = await this.#readRemainder().catch((error: unknown) => {
      throw isDekuperError(error) ? unfinished("its balance is unknown", error) : error;
    });
    const result = { stopped: this.#stopped.size, amount: this.#amount, coin: this.#coin, locked };
    return refund === undefined ? result : { ...result, refundProblem: refund.message };
  }

  async #findBilledOrders(): Promise<BilledOrder[]> {
    await this.#findHolders();
    const ofHolders = [...this.#holders].map(async ([address, signer]) =>
      billedOrdersOf(signer, await signer.market.runs(address)),
    );
    // A managed run's controller is ordered by the allowance's parent.
    const ofControllers = this.#account.signers.map(async (signer) =>
      billedOrdersOf(signer, await controllerOrdersOf(signer, this.#targets)),
    );
    return (await Promise.all([...ofHolders, ...ofControllers])).flat();
  }

  /** Adds the nested allowances to `#holders`, starting with those that have runs. */
  async #findHolders(): Promise<void> {
    const keys = this.#targets.map(({ key }) => key);
    const found = withDescendants(await this.#account.childrenOf(keys, MAX_NESTED_ALLOWANCES))
      .filter(({ isSettled, address }) => !isSettled && !this.#holders.has(address))
      .sort((one, other) => activeOrdersOf(other).running - activeOrdersOf(one).running);
    this.#deferred = found.splice(keys.length + MAX_NESTED_ALLOWANCES - this.#holders.size);
    for (const { address, key } of found) this.#holders.set(address, this.#account.signerOf(key));
  }

  async #stop(orders: readonly BilledOrder[]): Promise<void> {
    if (orders.length === 0) return;
    const { now, by = "program", signal } = this.#options;
    // If this fails, the key's own gas or its providers may still end the runs.
    for (const [signer, own] of Map.groupBy(orders, (order) => order.signer))
      if (this.#holders.has(addressOf(signer)))
        await this.#failureOf(this.#supplyGas(signer, own.length + 1));
    const why = endedBecause("requested", by);
    const stopping = inParallel(orders, now ? MAX_PARALLEL_STOPS : orders.length, async ({ signer, run }) => {
      this.#stopped.add(run.taskId);
      let failure = await this.#failureOf(stopRun({ ...signer, run, now, why, signal }));
      // A thief may have emptied the former key that ordered a controller.
      if (failure?.code === "INSUFFICIENT_GAS" && this.#account.signers.slice(1).includes(signer))
        failure = await this.#failureOf(
          this.#supplyGas(signer, 1).then(() => stopOnChain({ ...signer, signal }, run.leases)),
        );
      this.#failures.stop ??= failure;
    });
    // Saving the output can take minutes, in which the holder must not be able to spend the rest.
    await Promise.all([stopping, now || this.#markAndRefund()]);
  }

  async #markAndRefund(): Promise<void> {
    const marks: (DekuperError | undefined)[] = [];
    const refunds: (DekuperError | undefined)[] = [];
    for (const holder of this.#holders.values()) {
      const marking = markClosed(this.#parent.market, holder.key);
      marks.push(await this.#failureOf(ifOutOfGas(marking, () => markClosed(holder.market, holder.key))));
      // Gas is sent only after the token has accepted a simulation, so retrying costs nothing while it is paused.
      const refunding = ifOutOfGas(this.#refund(holder), async () => {
        await this.#supplyGas(holder, 1);
        await this.#refund(holder);
      });
      refunds.push(await this.#failureOf(refunding));
    }
    this.#failures.mark = marks.find(Boolean);
    this.#failures.refund = refunds.find(Boolean);
  }

  async #refund(holder: Signer): Promise<void> {
    const { market } = holder;
    const parent = addressOf(this.#parent);
    await market.untilPendingMined?.();
    await market.reclaim();
    const { free, tokens } = await market.funds(addressOf(holder));
    try {
      await transferToAccount(market, parent, free + tokens, 0n);
      this.#amount += free + tokens;
    } catch (error) {
      if (!isRefusal(error) || (await market.funds(addressOf(holder))).free === 0n) throw error;
      // The token may have blacklisted the allowance, so bypass its wallet.
      await market.withdraw(free, parent, AS_STEP);
      this.#amount += free;
      // If this fails, the tokens stay in the parent's own wallet.
      await this.#failureOf(this.#parent.market.deposit(free, AS_STEP));
      if (tokens > 0n) throw error;
    }
  }

  /** Takes back the holders' leftover gas, as far as that works. */
  async #collectGas(): Promise<void> {
    const collect = async ({ market }: Signer): Promise<void> => {
      this.#coin += await sendAllCoin(market, addressOf(this.#parent));
    };
    for (const holder of this.#holders.values()) await this.#failureOf(collect(holder));
  }

  /** A voucher that remains is harmless, so this never fails. */
  async #revokeVouchers(): Promise<void> {
    for (const signer of this.#account.signers)
      for (const { key } of this.#targets) await this.#failureOf(revokeVoucher(signer, key));
  }

  async #readRemainder(): Promise<bigint> {
    const { market } = this.#parent;
    const addresses = [...this.#holders.keys(), ...this.#deferred.map(({ address }) => address)];
    let total = 0n;
    for (const address of addresses) {
      const [{ free, tokens }, runs] = await Promise.all([market.funds(address), market.runs(address)]);
      total += free + tokens + lockedForRuns(runs);
    }
    return total;
  }

  async #supplyGas({ key }: Signer, orders: number): Promise<void> {
    const { market } = this.#parent;
    await prepareKey(market, key, await market.coinFor(orders));
  }

  /** Waits for a step, and returns its error instead of throwing it. */
  async #failureOf(step: Promise<unknown>): Promise<DekuperError | undefined> {
    try {
      await step;
      return undefined;
    } catch (error) {
      this.#options.signal?.throwIfAborted();
      if (isDekuperError(error)) return error;
      throw error;
    }
  }
}

/** Asks the chain rather than remembering earlier stops, whose block may have been dropped. */
async function billedOrdersOf(signer: Signer, runs: readonly RunSummary[]): Promise<BilledOrder[]> {
  const orders = runs.map(async (run): Promise<BilledOrder[]> => {
    const running = run.leases.filter(({ state }) => state === "running");
    const states = await Promise.all(running.map(({ taskId, index }) => signer.market.lease(taskId, index)));
    // A lease that was stopped in its first minute counts as running until that minute ends.
    const leases = running.filter((_, at) => (states[at]?.endsAt ?? 0) > run.orderedAt + MIN_SECONDS);
    return leases.length === 0 ? [] : [{ signer, run: { ...run, leases } }];
  });
  return (await Promise.all(orders)).flat();
}

const isRefusal = (error: unknown): boolean => isDekuperError(error, "TRANSACTION_REVERTED");

const ifOutOfGas = (step: Promise<void>, fallback: () => Promise<void>): Promise<void> =>
  step.catch((error: unknown) =>
    isDekuperError(error, "INSUFFICIENT_GAS") ? fallback() : Promise.reject(error),
  );

function unfinished(state: string, cause: DekuperError): DekuperError {
  const { code, message, details, retryable } = cause;
  const hint = isRefusal(cause) ? "Close it again when the token accepts transactions." : cause.hint;
  return new DekuperError(code, `Billing has ended, but ${state}. ${message}`, {
    details,
    retryable,
    hint,
    cause,
  });
}
