import { EventEmitter, once } from "node:events";
import { DekuperError, type Deployment, gasLimitOf, isDekuperError } from "@dekuper/protocol";
import { type Hex, keccak256, type Log } from "viem";
import type { PrivateKeyAccount } from "viem/accounts";
import { Backoff } from "../base/backoff.ts";
import type { Clock } from "../base/clock.ts";
import type {
  JournalledTransaction,
  TransactionBroadcast,
  TransactionJournal,
  UnsignedTransaction,
} from "../storage/journal/transactions.ts";
import { broadcast } from "./broadcast.ts";
import {
  type CallIdentity,
  type ContractCall,
  contractOf,
  dataSuffixOf,
  deduplicationKeyOf,
  encodeCall,
} from "./calls.ts";
import { bumpedFees, type Fees, feesFor, suggestedTip } from "./fees.ts";
import type { ChainReader } from "./reader.ts";
import { revertedError, revertOf } from "./revert.ts";
import { Turns } from "./turns.ts";

export interface TransactionSettings {
  /** The highest fee that the node pays, in wei per gas. */
  readonly maxFeePerGas: bigint;
  /** Time after which an unmined transaction is sent again with a higher fee, in milliseconds. */
  readonly replaceAfterMs: number;
}

/** Decides whether the node can afford a transaction. `estimate` and `gasUsed` are in units of gas. */
export interface GasBudget {
  /** Throws `INSUFFICIENT_GAS` if the gas balance does not cover the call, or is reserved for other calls. */
  allow(call: ContractCall["name"], estimate: bigint): Promise<void>;
  /** After an RPC rejects a call for lack of funds, returns an error that says how much to send to which address. */
  explain(call: ContractCall["name"], estimate: bigint): Promise<DekuperError | undefined>;
  learn(call: string, gasUsed: bigint): void;
}

export interface TransactionQueueOptions {
  readonly deployment: Deployment;
  readonly account: PrivateKeyAccount;
  readonly reader: ChainReader;
  readonly journal: TransactionJournal;
  readonly clock: Pick<Clock, "now">;
  readonly settings: TransactionSettings;
  /** True for a lab's chain. Elsewhere, a lower nonce means only that an RPC is behind. */
  readonly isRewindable?: boolean;
  readonly budget?: GasBudget | undefined;
  readonly onEvent?: (event: string, fields: Record<string, unknown>) => void;
  /** Called with the event logs of each mined transaction. The call may repeat after a crash or a chain reorganization. */
  readonly onLogs?: (logs: readonly Log[]) => void;
  /** Test hook, called after each persisted step so that a test can kill the process there. */
  readonly onStep?: (step: string) => void;
}

export interface MinedTransaction {
  readonly hash: Hex;
  readonly block: number;
}

/** Number of later blocks after which a transaction counts as final. */
export const FINALITY_DEPTH_BLOCKS = 32;
/** If a nonce is used but there is no receipt for this many polls, another transaction has used the nonce. */
const MAX_POLLS_WITHOUT_RECEIPT = 20;

/**
 * Sends the transactions of one key. It simulates each call, saves it to the state database, broadcasts it, waits for it
 * to be mined, and raises the fee if it is stuck. After a crash it resends the same bytes with the same nonce, so no call
 * is executed twice.
 */
export class TransactionQueue {
  private readonly options: TransactionQueueOptions;
  private readonly backoff = new Backoff(2_000, 5 * 60_000);
  /** Emits a transaction's id when it is no longer pending. */
  private readonly finished = new EventEmitter();
  private readonly strangers = new Map<number, number>();
  /** Time at which this process last sent each transaction, in Unix milliseconds. */
  private readonly sentHere = new Map<number, number>();
  private readonly turns = new Turns();
  private polledBlock = Number.POSITIVE_INFINITY;
  private frozen: DekuperError | undefined;

  constructor(options: TransactionQueueOptions) {
    this.options = options;
  }

  /** Stops signing and sending transactions. */
  freeze(reason: DekuperError): void {
    this.frozen ??= reason;
  }

  /** Number of calls that a contract refused and that wait for a retry. */
  get backingOff(): number {
    return this.backoff.waiting(this.options.clock.now());
  }

  get pending(): number {
    return this.options.journal.pending().length;
  }

  /**
   * Queues a call, and tracks it in the background until it is mined. Does nothing if the same call is already pending.
   * Throws `TRANSACTION_REVERTED` with the contract's reason if the simulation fails (nothing is sent), `GAS_CAP_REACHED`,
   * `INSUFFICIENT_GAS` or `RPC_UNAVAILABLE`.
   */
  async send(call: ContractCall): Promise<void> {
    await this.turns.take(() => this.enqueue(call), call);
  }

  /** Like `send`, but waits until the call is mined. `signal` cancels the wait, not the transaction. */
  async submit(call: ContractCall, signal: AbortSignal): Promise<MinedTransaction> {
    const id = await this.turns.take(() => this.enqueue(call), call);
    const { journal } = this.options;
    if (journal.get(id)?.state === "pending")
      await once(this.finished, String(id), { signal }).catch(() => {
        throw new DekuperError("TIMED_OUT", `${call.name} was not mined in time; it stays in the queue.`);
      });
    const { state, block, sends } = journal.get(id) ?? {};
    const hash = sends?.at(-1)?.hash;
    if (state === "mined" && block !== undefined && hash !== undefined) return { hash, block };
    throw new DekuperError("TRANSACTION_REVERTED", `${call.name} ended as ${state}.`, {
      details: { call: call.name, state, txHash: hash },
    });
  }

  /** Tells whether a call is pending: it is in the queue, or was mined in a block that the reader has not seen yet. */
  isPending(call: CallIdentity): boolean {
    const newest = this.options.journal.newest(deduplicationKeyOf(call));
    if (newest?.state === "mined") return (newest.block ?? 0) > (this.options.reader.head?.number ?? 0);
    return newest?.state === "pending";
  }

  /** Checks for receipts, sends transactions again after a crash, and replaces stuck ones. Call it after each read of the chain. */
  async poll(): Promise<void> {
    const { reader, journal, account } = this.options;
    const { head } = reader;
    if (head === undefined || reader.answers.length === 0) return;
    await this.recheckAll(head.number - FINALITY_DEPTH_BLOCKS);
    // A lab's chain can return to a backup, also while this daemon is down. That undoes even final transactions, and every
    // new one would wait for their nonces for ever.
    const mayBeRewound = this.options.isRewindable === true && head.number < this.polledBlock;
    if (!mayBeRewound) this.polledBlock = head.number;
    if (this.pending === 0 && !mayBeRewound) return;
    const nonce = await reader.read((client) => client.getTransactionCount({ address: account.address }));
    const lost = this.options.isRewindable ? journal.reopenFinal(nonce) : 0;
    if (lost > 0) this.options.onEvent?.("chain-rewound", { transactions: lost });
    this.polledBlock = head.number;
    // All turns are taken at once, or each would wait for a claim. After a failure, the rest is left to the next poll.
    const failed = new AbortController();
    const advance = async (transaction: JournalledTransaction): Promise<void> => {
      if (!failed.signal.aborted)
        await this.advance(transaction, nonce).catch((error) => failed.abort(error));
    };
    await Promise.all(journal.pending().map((transaction) => this.turns.take(() => advance(transaction))));
    failed.signal.throwIfAborted();
  }

  private async enqueue(call: ContractCall): Promise<number> {
    const { journal, clock, reader, budget } = this.options;
    const purpose = deduplicationKeyOf(call);
    const joined = journal.pendingFor(purpose);
    if (joined !== undefined) return joined.id;
    if (this.frozen !== undefined) throw this.frozen;
    if (reader.answers.length === 0)
      throw new DekuperError("RPC_UNAVAILABLE", `No RPC answers, so ${call.name} is not sent.`);
    const until = this.backoff.waitingUntil(purpose, clock.now());
    if (until !== undefined)
      throw new DekuperError("TRANSACTION_REVERTED", `${call.name} was refused and waits for its next try.`, {
        details: { call: call.name, until },
        retryable: true,
      });
    const estimate = await this.simulate(call, purpose);
    const fees = await this.fees();
    await budget?.allow(call.name, estimate);
    const chainNonce = await reader.read((client) =>
      client.getTransactionCount({ address: this.options.account.address }),
    );
    const nonce = Math.max(chainNonce, (journal.highestNonce() ?? -1) + 1);
    const target = contractOf(call, this.options.deployment).address;
    const unsigned = { purpose, nonce, target, data: encodeCall(call), gas: gasLimitOf(estimate) };
    const signed = await this.sign(unsigned, fees);
    const id = journal.prepare(unsigned, signed);
    this.options.onStep?.(`prepared:${call.name}`);
    this.sentHere.set(id, this.options.clock.now());
    await this.handOver(id, signed, call.name).catch(async (error: unknown) => {
      throw (
        (isDekuperError(error, "INSUFFICIENT_GAS") && (await budget?.explain(call.name, estimate))) || error
      );
    });
    this.options.onStep?.(`sent:${call.name}`);
    return id;
  }

  private async simulate(call: ContractCall, purpose: string): Promise<bigint> {
    const { reader, account, clock } = this.options;
    try {
      return await reader.read((client) =>
        client.estimateContractGas({
          ...contractOf(call, this.options.deployment),
          functionName: call.name,
          args: call.args,
          dataSuffix: dataSuffixOf(call),
          account: account.address, // Given only an address, viem makes no requests besides the estimate.
        } as Parameters<typeof client.estimateContractGas>[0]),
      );
    } catch (error) {
      const revert = revertOf(error);
      if (revert === undefined) throw error;
      this.backoff.failed(purpose, clock.now());
      this.backoff.prune(clock.now());
      this.options.onEvent?.("call-refused", { call: call.name, purpose, reason: revert.name });
      throw revertedError(call.name, revert);
    }
  }

  private async fees(): Promise<Fees> {
    const { reader, settings } = this.options;
    const tip = await reader.read(suggestedTip);
    return feesFor(reader.head?.baseFee ?? 0n, tip, settings.maxFeePerGas);
  }

  private async sign(from: UnsignedTransaction, fees: Fees): Promise<TransactionBroadcast> {
    if (this.frozen !== undefined) throw this.frozen;
    const raw = await this.options.account.signTransaction({
      type: "eip1559",
      chainId: this.options.deployment.chainId,
      to: from.target,
      nonce: from.nonce,
      data: from.data,
      gas: from.gas,
      maxFeePerGas: fees.maxFee,
      maxPriorityFeePerGas: fees.tip,
    });
    return { raw, hash: keccak256(raw), ...fees };
  }

  private async handOver(id: number, signed: { raw: Hex; hash: Hex }, call: string): Promise<void> {
    try {
      await broadcast(this.options.reader, signed.raw);
      this.options.onEvent?.("transaction-sent", { call, txHash: signed.hash });
    } catch (error) {
      if (isDekuperError(error, "RPC_UNAVAILABLE")) {
        this.options.onEvent?.("transaction-not-sent", { call, txHash: signed.hash });
        return; // The transaction may have reached an RPC, so it stays pending and is resent.
      }
      this.options.journal.finish(id, "refused");
      throw error;
    }
  }

  private async advance(transaction: JournalledTransaction, chainNonce: number): Promise<void> {
    const { clock, settings } = this.options;
    if (this.options.journal.get(transaction.id)?.state !== "pending") return;
    if (chainNonce > transaction.nonce) {
      if (await this.findReceipt(transaction)) return;
      const polls = (this.strangers.get(transaction.id) ?? 0) + 1;
      this.strangers.set(transaction.id, polls);
      if (polls >= MAX_POLLS_WITHOUT_RECEIPT) this.finish(transaction, "replaced");
      return;
    }
    const newest = transaction.sends.at(-1);
    if (newest === undefined || this.frozen !== undefined) return;
    const sentAt = this.sentHere.get(transaction.id);
    if (sentAt !== undefined && clock.now() - sentAt < settings.replaceAfterMs) return;
    this.sentHere.set(transaction.id, clock.now());
    const { raw } = sentAt === undefined ? newest : await this.replacement(transaction, newest);
    await broadcast(this.options.reader, raw).catch(() => undefined); // The next poll checks the transaction again.
  }

  /** Signs a stuck transaction with a higher fee. Returns `before` if the fee is at the cap. */
  private async replacement(
    stuck: JournalledTransaction,
    before: TransactionBroadcast,
  ): Promise<TransactionBroadcast> {
    const { settings, journal } = this.options;
    const current = await this.fees().catch(() => undefined);
    const fees = current && bumpedFees(before, current, settings.maxFeePerGas);
    this.options.onEvent?.("transaction-stuck", { purpose: stuck.purpose, nonce: stuck.nonce });
    if (fees === undefined) return before;
    const signed = await this.sign(stuck, fees);
    journal.addSend(stuck.id, signed);
    return signed;
  }

  private async findReceipt(transaction: JournalledTransaction): Promise<boolean> {
    for (const { hash } of transaction.sends.toReversed()) {
      const receipt = await this.receipt(hash);
      if (receipt === undefined) continue;
      this.options.onLogs?.(receipt.logs);
      // Only receipts from rollup (layer 2) chains have `l1Fee`, and viem leaves it in hex.
      const l1Fee = BigInt((receipt as { l1Fee?: Hex | null }).l1Fee ?? 0);
      const cost = receipt.gasUsed * receipt.effectiveGasPrice + l1Fee;
      const [call = ""] = transaction.purpose.split(":");
      if (receipt.status === "success") this.options.budget?.learn(call, receipt.gasUsed);
      const mined = { block: Number(receipt.blockNumber), cost };
      this.finish(transaction, receipt.status === "success" ? "mined" : "reverted", mined);
      return true;
    }
    return false;
  }

  private async receipt(hash: Hex) {
    return this.options.reader.read(async (client) => {
      try {
        return await client.getTransactionReceipt({ hash });
      } catch (error) {
        if (error instanceof Error && error.name === "TransactionReceiptNotFoundError") return undefined;
        throw error;
      }
    });
  }

  /**
   * Rechecks mined transactions until they are final, because a chain reorganization can undo them. If a transaction is
   * still mined, so are all with lower nonces. Those are read only once more, when they are old enough to be final.
   */
  private async recheckAll(settled: number): Promise<void> {
    let isLaterMined = false;
    for (const transaction of this.options.journal.unsettled().toReversed())
      if (!isLaterMined || (transaction.block ?? 0) <= settled)
        isLaterMined = await this.recheck(transaction, settled);
  }

  /** Returns whether the transaction is still mined. */
  private async recheck(transaction: JournalledTransaction, settled: number): Promise<boolean> {
    for (const { hash } of transaction.sends) {
      const receipt = await this.receipt(hash);
      if (receipt === undefined) continue;
      if (receipt.blockNumber <= settled) this.options.journal.settle(transaction.id);
      return true;
    }
    this.options.onEvent?.("transaction-reorged", { purpose: transaction.purpose });
    this.sentHere.delete(transaction.id);
    this.options.journal.reopen(transaction.id);
    return false;
  }

  private finish(
    transaction: JournalledTransaction,
    state: "mined" | "reverted" | "replaced",
    mined?: { block: number; cost: bigint },
  ): void {
    const { journal, clock } = this.options;
    journal.finish(transaction.id, state, mined);
    this.strangers.delete(transaction.id);
    this.sentHere.delete(transaction.id);
    this.options.onEvent?.(`transaction-${state}`, {
      purpose: transaction.purpose,
      txHash: transaction.sends.at(-1)?.hash,
      block: mined?.block,
      cost: mined?.cost,
    });
    if (state === "mined") this.backoff.succeeded(transaction.purpose);
    else this.backoff.failed(transaction.purpose, clock.now());
    this.finished.emit(String(transaction.id));
  }
}
