/**
 * Makes a payment at most once, wherever the RPC or the client fails.
 *
 * A payment can take several transactions, but only the last one pays the recipient. The others, such as an approval, leave
 * the money with the payer. That last transaction is stored before it is broadcast, and the record is deleted only when
 * the caller gets the result. So if a payment finds its own record, it is the repetition of an interrupted one. It then
 * finds out what became of that, and pays only if the first attempt can never take effect.
 *
 * Transfers whose amounts follow from the chain's state, such as refunds, need no record: see `AS_STEP`.
 */

import { DekuperError, formatAmount, isDekuperError, type Token } from "@dekuper/protocol";
import { type Address, sha256, stringToBytes, type TransactionReceipt } from "viem";
import { poll } from "../base/polling.ts";
import type { RecordFormat } from "../model/record-format.ts";
import { failedTo } from "./errors.ts";
import {
  findOutcome,
  MINE_TIMEOUT_MS,
  type OnSigned,
  type SignedVersions,
  untilPendingMined,
} from "./pending.ts";
import { confirmReceipt, requireWallet, type Sender, type SentTransaction, sendTransfer } from "./send.ts";

/** What the user has asked for. Two payments of one key are the same if all of this is equal. */
export interface PaymentIntent {
  readonly kind: "deposit" | "withdrawal" | "gift" | "grant";
  /** An address or, for a gift, the allowance's name. */
  readonly to: string;
  /** Token base units. */
  readonly amount: bigint;
  /** Gas, in wei. Omit it if it is computed, because a repetition may compute another amount. */
  readonly coin?: bigint | undefined;
}

/** A payment that is in progress, or whose result nobody has received. */
export interface StoredPayment extends Pick<PaymentIntent, "kind" | "to"> {
  readonly id: string;
  readonly from: Address;
  readonly amount: string;
  /** When the payment was last known to be undecided, in Unix milliseconds. */
  readonly activeAt: number;
  /** The transaction that pays, once it may have been broadcast. */
  readonly signed?: SignedVersions | undefined;
}

export const PAYMENT_FORMAT: RecordFormat<StoredPayment> = {
  name: "record of a payment",
  version: 1,
  fields: {
    id: "string",
    kind: "string",
    from: "string",
    to: "string",
    amount: "string",
    activeAt: "number",
    signed: "object?",
  },
};

/** Holds the payments of one market. Writes are synchronous, so that nothing is broadcast before it is stored. */
export interface PaymentStore {
  list(): StoredPayment[];
  save(payment: StoredPayment): void;
  delete(id: string): void;
  /** Takes a lock that ends with its process or tab. Returns undefined if somebody holds it. */
  tryLock(id: string): Promise<(() => void) | undefined>;
}

export interface PaymentOptions {
  /** @internal Makes the transaction a part of the caller's own payment: see `Payments.make`. */
  readonly onSigned?: OnSigned | undefined;
}

/** For a transfer that is safe to repeat, because its amount is read from the chain after `Market.untilPendingMined`. */
export const AS_STEP: PaymentOptions = { onSigned: () => undefined };

export interface SentPayment extends SentTransaction {
  /** True if an interrupted attempt had already made this payment, so that nothing was sent. */
  readonly wasAlreadyPaid?: boolean;
}

export interface PaymentAttempt {
  /** Set if an interrupted attempt has already paid. */
  readonly earlier: SentPayment | undefined;
  /** Pass this to the transaction that pays the recipient. */
  readonly onSigned: OnSigned;
}

export type PaymentOutcome = "paid" | "unpaid" | "unknown";

/** After a week, the same payment is a new one, such as the next monthly budget. */
const REPETITION_WINDOW_MS = 7 * 86_400_000;

const isExpired = ({ activeAt }: StoredPayment): boolean => Date.now() > activeAt + REPETITION_WINDOW_MS;

/** The payments of a market client's key. */
export class Payments {
  readonly #sender: Sender;
  readonly #store: PaymentStore;

  constructor(sender: Sender, store: PaymentStore = memoryPaymentStore()) {
    this.#sender = sender;
    this.#store = store;
  }

  /**
   * Runs `work`, which pays unless its attempt has an `earlier` transaction. It should also do all that can still fail
   * after the payment. Throws if the same payment is in progress elsewhere.
   */
  async make<Result>(
    intent: PaymentIntent,
    work: (attempt: PaymentAttempt) => Promise<Result>,
  ): Promise<Result> {
    const { account } = requireWallet(this.#sender, `make a ${intent.kind}`);
    // An external wallet signs out of our sight, so a `WalletTracker` follows its requests.
    if (account.type !== "local") return work({ earlier: undefined, onSigned: () => undefined });
    const id = this.#idOf(intent);
    const release = await this.#store.tryLock(id);
    if (release === undefined)
      throw new DekuperError(
        "WRONG_STATE",
        `Nothing was sent, because the same ${intent.kind} is in progress.`,
        {
          hint: "Wait for its result.",
        },
      );
    try {
      const interrupted = this.#find(id);
      const paid = interrupted && (await this.#settle(interrupted));
      const isRepeated = paid !== undefined && !isExpired(this.#find(id) ?? (interrupted as StoredPayment));
      const { kind, to, amount } = intent;
      const save = (signed?: SignedVersions): void =>
        this.#store.save({
          id,
          kind,
          from: account.address,
          to,
          amount: `${amount}`,
          activeAt: Date.now(),
          signed,
        });
      if (!isRepeated) save();
      const result = await work({
        earlier: isRepeated ? { ...paid, wasAlreadyPaid: true } : undefined,
        onSigned: save,
      });
      this.#store.delete(id);
      return result;
    } catch (error) {
      if (this.#find(id)?.signed !== undefined) throw withRepeatHint(error, intent);
      this.#store.delete(id);
      throw error;
    } finally {
      release();
    }
  }

  /** Makes a payment that ends with the transaction of `send`, unless `options` make that a part of another payment. */
  send(
    intent: PaymentIntent,
    { onSigned }: PaymentOptions,
    send: (onSigned: OnSigned) => Promise<SentTransaction>,
  ): Promise<SentPayment> {
    if (onSigned !== undefined) return send(onSigned);
    return this.make(intent, async (attempt) => attempt.earlier ?? send(attempt.onSigned));
  }

  /** Tells whether an interrupted attempt at this payment may have paid. */
  mayBePaid(intent: PaymentIntent): boolean {
    return this.#find(this.#idOf(intent))?.signed !== undefined;
  }

  /** Returns the recent payments by the key, and deposits for it, whose result nobody has received. Some may be in progress. */
  unfinished(): StoredPayment[] {
    const own = this.#sender.wallet?.account.address;
    const isOwn = ({ kind, from, to }: StoredPayment): boolean =>
      from === own || (kind === "deposit" && to === own);
    return this.#store.list().filter((payment) => isOwn(payment) && !isExpired(payment));
  }

  /** Finds out what became of a payment, and sends nothing. It is unknown while the payment is in progress. */
  async check(payment: StoredPayment): Promise<PaymentOutcome> {
    const { client, network } = this.#sender;
    const { id, from, signed } = payment;
    if (signed === undefined) return this.#unlessInProgress(id, async () => "unpaid");
    const outcome = await findOutcome(client, from, signed).catch(failedTo("check a payment", network));
    if (outcome === undefined) return "unknown";
    return outcome !== "replaced" && outcome.status === "success" ? "paid" : "unpaid";
  }

  /**
   * Like `check`, but waits for an interrupted payment's transaction, and cancels one that has not reached the chain. Only its
   * payer can do that, so another key's is just checked.
   */
  decide(id: string): Promise<PaymentOutcome> {
    const stored = this.#find(id);
    if (stored !== undefined && stored.from !== this.#sender.wallet?.account.address)
      return this.#unlessInProgress(id, async (payment) => (payment.signed ? this.check(payment) : "unpaid"));
    return this.#unlessInProgress(id, async (payment) => ((await this.#settle(payment)) ? "paid" : "unpaid"));
  }

  /** Deletes the record of a payment whose outcome the user knows. The same payment is then a new one. */
  forget(id: string): void {
    this.#store.delete(id);
  }

  async #unlessInProgress(
    id: string,
    judge: (payment: StoredPayment) => Promise<PaymentOutcome>,
  ): Promise<PaymentOutcome> {
    const release = await this.#store.tryLock(id);
    try {
      const payment = release && this.#find(id);
      return payment ? await judge(payment) : "unknown";
    } finally {
      release?.();
    }
  }

  /** Returns the transaction of an interrupted payment, or undefined once it is certain that there will be none. */
  async #settle(payment: StoredPayment): Promise<SentTransaction | undefined> {
    const { kind, from, signed } = payment;
    if (signed === undefined) return undefined;
    const sender = this.#sender;
    const { client, network } = sender;
    const what = `settle the interrupted ${kind}`;
    const look = async (): Promise<TransactionReceipt | "replaced" | undefined> => {
      const outcome = await findOutcome(client, from, signed);
      if (outcome !== undefined) return outcome;
      this.#store.save({ ...payment, activeAt: Date.now() });
      await untilPendingMined(client, from);
      // An empty transaction takes either the payment's nonce or a later one, so the outcome is final once it is mined.
      if ((await client.getTransactionCount({ address: from })) <= signed.nonce)
        await sendTransfer(sender, what, { to: from, value: 0n });
      return undefined;
    };
    const pace = { everyMs: client.pollingInterval, forMs: MINE_TIMEOUT_MS };
    const outcome = await poll(look, pace).catch(failedTo(what, network));
    if (outcome === undefined)
      throw new DekuperError("TRANSACTION_STUCK", `The outcome of the interrupted ${kind} is still unknown.`);
    return outcome !== "replaced" && outcome.status === "success"
      ? confirmReceipt(sender, what, outcome)
      : undefined;
  }

  #find(id: string): StoredPayment | undefined {
    return this.#store.list().find((payment) => payment.id === id);
  }

  #idOf({ kind, to, amount, coin = 0n }: PaymentIntent): string {
    const parts = [this.#sender.wallet?.account.address, kind, to, amount, coin];
    return sha256(stringToBytes(parts.join(" ").toLowerCase())).slice(2, 34);
  }
}

function withRepeatHint(cause: unknown, { kind }: PaymentIntent): unknown {
  if (!isDekuperError(cause, "RPC_UNAVAILABLE") && !isDekuperError(cause, "TRANSACTION_STUCK")) return cause;
  const { code, parts, details, retryable } = cause as DekuperError;
  const hint = `The ${kind} may have gone through. Repeat it here to find out: that pays nothing twice.`;
  return new DekuperError(code, parts.message, {
    details: { ...details, mayBePaid: true },
    retryable,
    hint,
    cause,
  });
}

/** Describes what became of an interrupted payment. */
export function describePayment(payment: StoredPayment, outcome: PaymentOutcome, token: Token): string {
  const { kind, amount, from, to } = payment;
  const sum = amount === "0" ? "gas" : formatAmount(BigInt(amount), token);
  const subject = `The ${kind} of ${sum}${to === from ? "" : ` to ${to}`}`;
  if (outcome === "paid") return `${subject} was interrupted, but it went through.`;
  if (outcome === "unpaid") return `${subject} was interrupted, and did not go through.`;
  return `${subject} is not confirmed yet. Repeating it pays nothing twice.`;
}

/** Explains a result whose `wasAlreadyPaid` is true. */
export const describeAlreadyPaid = (kind: PaymentIntent["kind"]): string =>
  `This ${kind} had been interrupted, but went through, so nothing more was sent.`;

function memoryPaymentStore(): PaymentStore {
  const payments = new Map<string, StoredPayment>();
  const locked = new Set<string>();
  return {
    list: () => [...payments.values()],
    save: (payment) => void payments.set(payment.id, payment),
    delete: (id) => void payments.delete(id),
    tryLock: async (id) => (locked.has(id) ? undefined : locked.add(id) && (() => void locked.delete(id))),
  };
}
