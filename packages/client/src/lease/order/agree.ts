/**
 * Turns offers into an order. Providers first create their pods and receive the task's data, and only then sign a quote,
 * which is a price that expires within minutes. Billing starts with the order, so a provider that fails before it can be
 * swapped for the next best at no cost.
 */

import {
  type DekuperError,
  isDekuperError,
  type LeaseRef,
  type Quote,
  quoteSigner,
  refusalMessage,
  taskIdOf,
} from "@dekuper/protocol";
import { type Address, isAddressEqual } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import type { FoundOffer } from "../../model/offer.ts";
import type { Run } from "../../model/run.ts";
import { commonSize } from "../../model/sizing.ts";
import { workerLayoutsOf } from "../../model/spread.ts";
import type { LeaseVolumes } from "../../model/volume-keys.ts";
import { fitToProviders, type PreparedTask } from "../../task/task.ts";
import { isConnectionFailure } from "../../transport/retries.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor, trustOf } from "../../transport/trust-gate.ts";
import { describeExceededLimit, totalRateOf } from "./limits.ts";
import { preparationFailedError } from "./no-provider.ts";
import { lookUpGpus } from "./offered-gpus.ts";
import {
  failureReasonOf,
  keepReady,
  nodeNotReadyError,
  type PrepareNodeOptions,
  prepareNode,
} from "./prepare.ts";
import { chooseConnectedOffers } from "./routes.ts";
import type { StartOptions } from "./start-options.ts";

/** A provider that is ready to run the task, with its signed quote. */
export interface QuotedOffer {
  readonly offer: FoundOffer;
  readonly quote: Quote;
  readonly volumes?: LeaseVolumes | undefined;
}

export interface NegotiateOptions
  extends Pick<
    StartOptions,
    | "market"
    | "links"
    | "key"
    | "otherKeys"
    | "task"
    | "offers"
    | "ticket"
    | "gang"
    | "onProgress"
    | "confirmRate"
    | "confirmProvider"
    | "onAdmitted"
    | "signal"
  > {
  /** The nodes that are already part of the run. */
  readonly members?: readonly Address[] | undefined;
  readonly isHurried?: PrepareNodeOptions["isHurried"];
  /** Places the order with the signed quotes. If it fails because of a provider, it is called again with a replacement. */
  readonly order: (task: PreparedTask, agreed: readonly QuotedOffer[]) => Promise<Run>;
}

/** A quote must stay valid for at least this long, so that the order has time to be mined. */
const MIN_QUOTE_TTL_SECONDS = 20;
/** A quote must expire within this time, because a submitted order can still be mined until then. */
const MAX_QUOTE_TTL_SECONDS = 600;

/** One of several providers failed, so another one may succeed in its place. */
class ProviderFailed extends Error {
  readonly offer: FoundOffer;
  readonly fault: DekuperError;

  constructor(offer: FoundOffer, fault: DekuperError) {
    super(fault.message);
    this.offer = offer;
    this.fault = fault;
  }
}

/**
 * Prepares the task on as many providers as it needs, collects their signed quotes, and places the order. A provider that
 * fails before the order is replaced by the next best. Throws `NO_NODE_FITS` if too few remain.
 */
export async function negotiateOrder(options: NegotiateOptions): Promise<Run> {
  const { market, key, signal, onProgress, confirmRate } = options;
  const token = await market.token();
  const accepted = new Map<Address, bigint>();
  let offers = options.offers;
  let before: readonly FoundOffer[] = [];
  let last: unknown;
  for (;;) {
    const each = offers[0]?.workers ?? 0;
    const { fewest = 1, most = 1 } =
      workerLayoutsOf(options.task.spec).find((shape) => shape.each === each) ?? {};
    const { chosen } = await chooseConnectedOffers({ ...options, token, offers, most });
    if (chosen.length < fewest) throw preparationFailedError(options, offers.length, fewest, last);
    const seats = keepLeaseIndexes(chosen, before);
    // The consumer confirmed only the failed provider's price, so a more expensive replacement needs a new confirmation.
    for (const [at, { node, ratePerHour }] of confirmRate ? seats.entries() : []) {
      const old = before[at];
      const rate = old && (accepted.get(old.node) ?? old.ratePerHour);
      if (rate !== undefined && rate < ratePerHour && !before.some((one) => one.node === node))
        accepted.set(node, rate);
    }
    for (const offer of seats) if (!before.includes(offer)) await options.confirmProvider?.(offer);
    const task = await fitToProviders(key, options.task, seats.length, each, commonSize(seats));
    try {
      const agreed = await prepareAndQuote({ ...options, task }, seats, accepted);
      return await options.order(task, agreed).catch((error: unknown) => {
        throw signal?.aborted === true ? error : attributeToProvider(error, agreed);
      });
    } catch (error) {
      if (!(error instanceof ProviderFailed)) throw error;
      const { offer, fault } = error;
      last = fault;
      const words = failureReasonOf(fault); // the event names the provider already
      onProgress?.({ step: "failed", node: offer.node, provider: offer.provider, words });
      offers = offers.filter((other) => other !== offer);
      before = seats;
    }
  }
}

/** Keeps each provider at its previous index, because its pods were created for that lease of the order. */
function keepLeaseIndexes(
  chosen: readonly FoundOffer[],
  before: readonly FoundOffer[],
): readonly FoundOffer[] {
  const kept = chosen
    .map((_, index) => before[index])
    .map((offer) => offer && chosen.includes(offer) && offer);
  const others = chosen.filter((offer) => !kept.includes(offer)).values();
  return kept.map((offer) => offer || (others.next().value as FoundOffer));
}

/** Prepares every provider before requesting any quote, so that no quote expires while another node pulls an image. */
async function prepareAndQuote(
  options: NegotiateOptions,
  offers: readonly FoundOffer[],
  accepted: Map<Address, bigint>,
): Promise<readonly QuotedOffer[]> {
  const { market, key, task, confirmRate, gang, signal } = options;
  const taskId = taskIdOf(market.network.deployment, key.account.address, task.order);
  for (;;) {
    const ready = new AbortController();
    let missing = offers.length;
    gang?.preparing();
    const volumes = await forAllProviders(offers, signal, async (offer, index, signal) => {
      const preparation = { ...options, offer, lease: { taskId, index }, signal };
      const begun = await prepareNode(preparation);
      const keeping = keepReady(preparation, AbortSignal.any([ready.signal, signal]));
      if (--missing === 0) await Promise.resolve(gang?.prepared()).finally(() => ready.abort());
      await keeping;
      return begun;
    });
    const agreed = await forAllProviders(offers, signal, async (offer, index, signal) => ({
      offer,
      volumes: volumes[index],
      quote: await requestQuote(options, offer, { taskId, index }, signal),
    }));
    const raised = agreed.find(({ offer, quote }) => quote.ratePerHour > offer.ratePerHour)?.offer;
    const dear =
      raised &&
      describeExceededLimit(task, totalRateOf(agreed.map(({ quote }) => quote)), await market.token());
    if (raised && dear)
      throw new ProviderFailed(raised, nodeNotReadyError(raised, `at its new price the run ${dear}`));
    const dearer = agreed.find(
      ({ offer, quote }) => quote.ratePerHour > (accepted.get(offer.node) ?? offer.ratePerHour),
    );
    if (dearer === undefined) {
      // This is the last moment at which a refusal costs nothing.
      await forAllProviders(offers, signal, ({ node }) => trustOf(options).require(node, task.choice));
      if ((await gang?.quoted()) === false) continue;
      return agreed;
    }
    const { offer, quote } = dearer;
    // A higher price may mean that the offered GPUs were taken in the meantime.
    const gpu =
      offer.gpu &&
      (await lookUpGpus(market, task.spec.resources, { ...offer, ratePerHour: quote.ratePerHour }));
    if (!(await confirmRate?.(gpu ? { ...offer, gpu } : offer, quote.ratePerHour)))
      throw new ProviderFailed(
        offer,
        nodeNotReadyError(offer, confirmRate ? "you declined its price" : "it asks more than it offered"),
      );
    accepted.set(offer.node, quote.ratePerHour); // the quotes may have expired while the consumer decided
  }
}

/** Requests a signed quote from a prepared node, and verifies its signer and expiry. */
async function requestQuote(
  { market, links, task }: NegotiateOptions,
  offer: FoundOffer,
  lease: LeaseRef,
  signal: AbortSignal,
): Promise<Quote> {
  const answer = await connectionsFor(links, task.choice).ask(
    offer.node,
    "quote",
    lease,
    timeoutSignal(REQUEST_TIMEOUT_MS, signal),
  );
  if ("refused" in answer)
    throw nodeNotReadyError(
      offer,
      refusalMessage(answer.refused, (await market.token()).symbol),
      answer.refused.reason,
    );
  const { quote } = answer;
  const signer = await quoteSigner(market.network.deployment, lease, quote);
  if (signer === undefined || !isAddressEqual(signer, offer.node))
    throw nodeNotReadyError(offer, "another key signed its price");
  // The chain's time is authoritative, but to save a round trip, read it only if the expiry looks wrong by the local clock.
  const left = quote.expiry - Date.now() / 1000;
  if (left >= MIN_QUOTE_TTL_SECONDS && left <= MAX_QUOTE_TTL_SECONDS) return quote;
  const now = Number((await market.head()).timestamp);
  if (quote.expiry < now + MIN_QUOTE_TTL_SECONDS)
    throw nodeNotReadyError(offer, "its price expires too soon");
  // On an idle chain, the latest block's timestamp lags behind the real time.
  if (quote.expiry > Math.max(now, Date.now() / 1000) + MAX_QUOTE_TTL_SECONDS)
    throw nodeNotReadyError(offer, "its price expires too late");
  return quote;
}

/** Runs `work` for all providers concurrently. The first failure cancels the others and is thrown. */
async function forAllProviders<Result>(
  offers: readonly FoundOffer[],
  signal: AbortSignal | undefined,
  work: (offer: FoundOffer, index: number, signal: AbortSignal) => Promise<Result>,
): Promise<Result[]> {
  const failed = new AbortController();
  const until = signal ? AbortSignal.any([signal, failed.signal]) : failed.signal;
  const works = offers.map((offer, index) =>
    work(offer, index, until).catch((error: unknown) => {
      const isFault = isNodesFault(error) && signal?.aborted !== true;
      failed.abort(isFault ? new ProviderFailed(offer, error) : error); // only the first abort counts
      throw error;
    }),
  );
  await Promise.allSettled(works); // the first failure is thrown below
  failed.signal.throwIfAborted();
  return Promise.all(works);
}

/** Identifies the provider that caused the contract to reject an order. */
function attributeToProvider(error: unknown, agreed: readonly QuotedOffer[]): unknown {
  if (!isNodesFault(error)) return error;
  const { index, node = error.details.account } = error.details;
  const culprit = agreed[Number(index)] ?? agreed.find(({ offer }) => offer.node === node) ?? agreed[0];
  return culprit === undefined ? error : new ProviderFailed(culprit.offer, error);
}

/** Checks whether a different node might succeed after this error. This includes every error that a node reports itself. */
function isNodesFault(error: unknown): error is DekuperError {
  const codes = [
    "NO_NODE_FITS",
    "NODE_UNTRUSTED",
    "BLOB_QUOTA",
    "BLOB_CORRUPT",
    "MESSAGE_INVALID",
    "VERSION_UNSUPPORTED",
    "NOT_FOUND",
    "WRONG_STATE",
    "TRANSACTION_REVERTED",
  ];
  return (
    isDekuperError(error) &&
    (isConnectionFailure(error) || error.details.from === "node" || codes.includes(error.code))
  );
}
