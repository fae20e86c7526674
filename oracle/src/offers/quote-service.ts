/**
 * Handles the three requests that precede an order. `offer` is anonymous, and says whether the node can run a task and at
 * what price. `prepare` creates the pods and loads their data before billing starts, and the client polls it until they
 * are ready. `quote` signs the price that the consumer then submits to the chain. Each step checks capacity, disk space
 * and gas again, because they can change in between. At a node with a queue, each also checks that it is the task's turn.
 */

import { isDeepStrictEqual } from "node:util";
import {
  type AnswerOf,
  costOf,
  type Deployment,
  type Envelope,
  isDekuperError,
  isPassing,
  type LeaseRef,
  type LinksOffer,
  leaseSeconds,
  type NodeOffer,
  QUOTE_SECONDS,
  quoteTypedData,
  type Refusal,
  type RequestOf,
  signedQuote,
  taskIdOf,
} from "@dekuper/protocol";
import type { Address, LocalAccount } from "viem";
import { systemClock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import { sanitizeText } from "../base/log.ts";
import type { ChainReader } from "../chain/reader.ts";
import { isLabController } from "../cluster/lab-controller.ts";
import type { SharedFolders } from "../cluster/shared-folders.ts";
import type { Caller, RequestHandlers } from "../peers/peer.ts";
import type { VolumeService } from "../peers/volume-service.ts";
import type { DiskAllocator } from "../storage/disk/disk-capacity.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { Accounts } from "./accounts.ts";
import type { GasWatch } from "./availability/gas-watch.ts";
import type { Capacity, SellableCapacity } from "./capacity.ts";
import type { GpuHosts, GpuPlace } from "./gpu-hosts.ts";
import type { HostCheck } from "./host-check.ts";
import type { ImageChecker } from "./images.ts";
import { ClusterOutageTolerance } from "./patience.ts";
import { type ControllerSlots, getsControllerSlot } from "./plan/controller-slots.ts";
import type { ResourceDemand } from "./plan/demand.ts";
import { expectedCapacityAt } from "./plan/expected-capacity.ts";
import { reservedBy } from "./plan/guests.ts";
import { placementOptionsFor } from "./plan/prices.ts";
import { checkOrderTerms, type Offer, type OfferContext, planOffer } from "./plan/quote.ts";
import { planLeaseAdmission, type UnpaidLease } from "./plan/turns.ts";
import type { Asker, QueueService } from "./queue/queue-service.ts";
import type { QuoteNonceAllocator } from "./slots.ts";
import type { WaitingPods } from "./waiting-pods.ts";

export interface QuoteServiceDeps {
  readonly deployment: Deployment;
  readonly account: Pick<LocalAccount, "address" | "signTypedData">;
  readonly reader: Pick<ChainReader, "now">;
  readonly journal: Pick<LeaseJournal, "prepare" | "find" | "live" | "recordQuote">;
  readonly controllerSlots?: ControllerSlots | undefined;
  readonly allocator: Pick<DiskAllocator, "refusalOf" | "spareStorageOf">;
  readonly gas: Pick<GasWatch, "refusalOf">;
  readonly accounts: Pick<Accounts, "freeOf" | "refusalOf">;
  readonly capacity: Pick<Capacity, "read">;
  readonly images: Pick<ImageChecker, "find" | "check">;
  readonly sharedFolders?: Pick<SharedFolders, "refusalOf">;
  readonly hosts: Pick<HostCheck, "unreachable">;
  readonly volumes: Pick<VolumeService, "offerFor" | "hasRoom">;
  readonly slots: Pick<QuoteNonceAllocator, "choose">;
  readonly queue?: Omit<QueueService, "queue" | "shares" | "mayExtend">;
  readonly pods: Pick<
    WaitingPods,
    | "waiting"
    | "ask"
    | "lastAsked"
    | "dismiss"
    | "isDismissed"
    | "standingOf"
    | "look"
    | "hasGiven"
    | "discard"
    | "hasPods"
  >;
  readonly gpuHosts?: Pick<GpuHosts, "placeFor" | "hasLostPlace">;
  /** Returns the current sales settings. If `consumers` is set, only those accounts and their allowances are served. */
  readonly settings: () => Pick<OfferContext, "rates" | "maxDuration" | "maxInputBytes" | "network"> & {
    readonly consumers?: readonly Address[] | undefined;
    readonly interruptible?: NodeOffer["interruptible"];
  };
  /** Returns the node's connectivity for multi-provider runs, or undefined if it cannot take part in them. */
  readonly links: () => LinksOffer | undefined;
  /** Returns the measured speed from a pod to the store, in bytes per second. */
  readonly copySpeed?: () => number | undefined;
  /** Returns the reason code for why the node is not accepting orders, or undefined if it is. See `refusalWords`. */
  readonly problem: () => string | undefined;
  readonly onRefusal: (reason: string) => void;
  /** Fires when the daemon stops. */
  readonly signal: AbortSignal;
}

type PrepareProgress = Omit<Extract<AnswerOf<"prepare">, { isReady: boolean }>, "ratePerHour">;

type RequestedLease = Parameters<LeaseJournal["prepare"]>[0];

type OfferDecision =
  | (Exclude<Offer, { readonly refused: Refusal }> & {
      readonly allocator: OfferContext & SellableCapacity;
      readonly place?: GpuPlace | undefined;
    })
  | { readonly refused: Refusal };

const NOT_INTERRUPTIBLE: Refusal = { reason: "interruptible", has: "its owner may preempt runs" };

const NOT_ITS_TURN: Refusal = { reason: "busy", hasQueue: true };

/** Answers requests for offers, prepares orders, and signs prices. */
export class QuoteService implements Pick<RequestHandlers, "offer" | "wait" | "prepare" | "quote"> {
  private readonly deps: QuoteServiceDeps;
  private readonly patience = new ClusterOutageTolerance(systemClock);

  constructor(deps: QuoteServiceDeps) {
    this.deps = deps;
  }

  /**
   * Makes an offer. It does not query the image's registry, or anonymous callers could make the node send requests to others.
   * A caller that has signed in may get a place on one of its GPUs. The price is still that of a whole one, in case the place goes.
   */
  async offer(
    { envelope, volumes, hosts, acceptsInterruption, ticket }: RequestOf<"offer">,
    caller?: Caller,
  ): Promise<AnswerOf<"offer">> {
    const { interruptible } = this.deps.settings();
    if (interruptible && !acceptsInterruption) return this.refuse(NOT_INTERRUPTIBLE);
    const judged = await this.judge(envelope, { ticket, signedInAs: caller?.consumer });
    if ("refused" in judged) {
      const isOfDisk = /^disk(-reserved)?$/.test(judged.refused.reason);
      return { ...this.refuse(judged.refused), ...(isOfDisk && (await this.spareStorage(envelope))) };
    }
    const image = await this.deps.images.find(envelope.image, this.deps.signal);
    if ("refused" in image) return this.refuse(image.refused);
    const unreachable = hosts && (await this.deps.hosts.unreachable(hosts, envelope.network));
    const { workers, ratePerHour, allocator } = judged;
    const links = allocator.links === undefined ? {} : { links: allocator.links };
    const copyBytesPerSecond = this.deps.copySpeed?.();
    return {
      workers,
      ratePerHour,
      hasImage: image.isHere,
      ...links,
      ...(interruptible && { interruptible }),
      ...(copyBytesPerSecond && { copyBytesPerSecond }),
      ...(this.deps.queue?.isOn && { hasQueue: true }),
      ...(judged.place && { sharesGpu: true }),
      ...(unreachable && { unreachable }),
      ...(volumes && this.deps.volumes.offerFor(volumes)),
      ...(await this.spareStorage({ ...envelope, workers })),
    };
  }

  /** Renews a ticket. While something other than room is lacking, the ticket is skipped, so that it holds no GPUs. */
  async wait(request: RequestOf<"wait">, caller: Caller): Promise<AnswerOf<"wait">> {
    const { queue, settings } = this.deps;
    const consumer = requireConsumer(caller);
    if (!queue?.isOn) return { refused: { reason: "no-queue" } };
    const judged =
      settings().interruptible && !request.acceptsInterruption
        ? { refused: NOT_INTERRUPTIBLE }
        : await this.judge(request.envelope, { consumer, skipsQueue: true });
    if (!("refused" in judged) && judged.place) return { position: 1, isTurn: true };
    if (!("refused" in judged) || judged.refused.reason === "busy") return queue.wait(request, consumer);
    await queue.leave({ ticket: request.ticket, keepsPlace: isPassing(judged.refused) }, caller);
    return judged;
  }

  /** Reports the spare storage for a GPU task. Other tasks always ask for a fixed amount. */
  private async spareStorage(envelope: Envelope): Promise<{ spareStorageMiB?: number }> {
    const spareStorageMiB =
      envelope.resources.gpus > 0 ? await this.deps.allocator.spareStorageOf(envelope) : undefined;
    return spareStorageMiB === undefined ? {} : { spareStorageMiB };
  }

  async prepare(request: RequestOf<"prepare">, caller: Caller): Promise<AnswerOf<"prepare">> {
    const consumer = requireConsumer(caller);
    const lease = { taskId: taskIdOf(this.deps.deployment, consumer, request.order), index: request.index };
    const answer = await this.patience.answer(leaseName(lease), this.prepareLease(lease, consumer, request));
    const { ticket } = request;
    // The client goes on to another node, or tries again later.
    if (ticket !== undefined && "refused" in answer && !answer.refused.hasQueue)
      await this.deps.queue?.leave({ ticket, keepsPlace: true }, caller);
    return answer;
  }

  private async prepareLease(
    lease: LeaseRef,
    consumer: Address,
    request: RequestOf<"prepare">,
  ): Promise<AnswerOf<"prepare">> {
    const { journal, images, pods, signal } = this.deps;
    const { order, envelope, inputLinks, hubLinks, site, ticket } = request;
    const known = journal.find(lease);
    if (known?.steps.has("hired") === true)
      return { isReady: true, doing: "hired", ratePerHour: known.quote?.ratePerHour ?? 0n };
    const isInterruptible = this.deps.settings().interruptible !== undefined;
    if ((isInterruptible || known?.isInterruptible) && !request.acceptsInterruption)
      return this.refuse(NOT_INTERRUPTIBLE);
    if (known !== undefined && this.deps.gpuHosts?.hasLostPlace(known)) {
      pods.discard(known);
      return this.prepareLease(lease, consumer, request);
    }
    const judged = await this.judge(withAllWorkersRequired(envelope), { consumer, ticket, lease }, known);
    if ("refused" in judged) return this.refuse(judged.refused);
    const { pools, allocator, place } = judged;
    const { sharedGpu, ratePerHour = judged.ratePerHour } = place?.guest ?? {};
    const wanted = {
      ...lease,
      consumer,
      order,
      envelope: reservedBy({ sharedGpu }, envelope),
      pools,
      isInterruptible,
      sharedGpu,
    };
    // A guest takes nothing that the queue hands out.
    if (place && ticket) await this.deps.queue?.leave({ ticket, keepsPlace: true }, { consumer });
    const balance = await this.freeFor(wanted, allocator);
    const terms = checkOrderTerms(order, envelope, ratePerHour, balance);
    if (terms !== undefined) return this.refuse(terms);
    // The node has no credentials for a private image, so it does not query the registry.
    const image = await images[envelope.isPrivate ? "find" : "check"](envelope.image, signal);
    if ("refused" in image) return this.refuse(image.refused);
    if (envelope.perGpu !== undefined && !this.isPlaceSettled(lease, consumer, envelope, judged))
      return { isReady: false, doing: "waiting for a place on a GPU", isQueued: true, ratePerHour };
    const turn = this.takeTurn(wanted, allocator, balance);
    if (turn === "refuse") return this.refuse(this.deps.queue?.isOn ? NOT_ITS_TURN : { reason: "busy" });
    if (turn === "wait")
      return {
        isReady: false,
        doing: "waiting for another order of this account",
        isQueued: true,
        ratePerHour,
      };
    // Another request may have been admitted since this one was judged.
    const placed = { ...wanted, pools: known?.pools ?? pools };
    if (!place && this.queueFor(envelope, allocator)?.admit(allocator, placed, ticket) === false)
      return this.refuse(NOT_ITS_TURN);
    const record = journal.prepare(wanted);
    await pods.ask(record, inputLinks, hubLinks, envelope.group ? 0 : site); // a seat has all shares of its inputs
    await pods.look(signal);
    const standing = this.standingOf(journal.find(lease) ?? record);
    if ("refused" in standing) return this.refuse(standing.refused);
    return { ...standing, ratePerHour };
  }

  async quote(lease: RequestOf<"quote">, caller: Caller): Promise<AnswerOf<"quote">> {
    const { journal, account, deployment, reader, slots } = this.deps;
    const record = journal.find(lease);
    if (record === undefined || record.consumer !== caller.consumer || record.steps.has("hired"))
      return this.refuse({ reason: "not-prepared" });
    const { order, envelope } = record;
    const judged = await this.judge(
      withAllWorkersRequired(envelope),
      { consumer: record.consumer, lease },
      record,
    );
    if ("refused" in judged) return this.refuse(judged.refused);
    const { allocator, place } = judged;
    const { ratePerHour } = place?.guest ?? judged;
    const refused =
      checkOrderTerms(order, envelope, ratePerHour, await this.freeFor(record, allocator)) ??
      this.doubtOf(record);
    if (refused !== undefined) return this.refuse(refused);
    const expiry = reader.now() + QUOTE_SECONDS;
    const nonce = await slots.choose(record, allocator, (nonce) => {
      // A guest's price must never be accepted for a lease that has been prepared again with a GPU of its own.
      if (isDeepStrictEqual(journal.find(lease)?.sharedGpu, record.sharedGpu))
        journal.recordQuote(lease, { ratePerHour, expiry, nonce });
      return nonce;
    });
    const terms = { ...lease, ratePerHour, expiry, nonce };
    const signature = await account.signTypedData(quoteTypedData(deployment, terms));
    // Check again: a second daemon with the same key may have been detected while signing.
    const problem = this.deps.problem();
    return problem === undefined
      ? { quote: signedQuote(terms, signature) }
      : this.refuse({ reason: problem });
  }

  /**
   * Decides whether the node can run a task, and at what price. `consumer` is undefined for offers, which are anonymous.
   * `known` is the order's lease if it is being prepared, whose pods already wait on certain instance types.
   */
  private async judge(
    envelope: Envelope,
    asker: Asker & { readonly skipsQueue?: boolean; readonly signedInAs?: Address | undefined },
    known?: LeaseRecord,
  ): Promise<OfferDecision> {
    const { consumer } = asker;
    const { capacity, links, problem, signal } = this.deps;
    const { consumers, ...settings } = this.deps.settings();
    const unserved = consumer && (await this.deps.accounts.refusalOf(consumer, consumers));
    if (unserved !== undefined) return { refused: unserved };
    if (envelope.mounts !== undefined && !this.deps.volumes.hasRoom(consumer))
      return { refused: { reason: "no-volumes" } };
    const unshared = await this.deps.sharedFolders?.refusalOf(envelope);
    if (unshared !== undefined) return { refused: unshared };
    const blocked = problem();
    this.deps.queue?.setOpen(blocked === undefined);
    if (blocked !== undefined) return { refused: { reason: blocked } };
    try {
      if (this.deps.queue?.isOn) await this.deps.queue.refresh(consumer);
      const allocator = {
        ...(await capacity.read(signal)),
        ...settings,
        links: links(),
        problem: problem(),
        hasControllerSlot: getsControllerSlot(envelope, this.deps.controllerSlots, () =>
          this.soldBeside(known),
        ),
      };
      const place = this.deps.gpuHosts?.placeFor(envelope, consumer ?? asker.signedInAs, allocator, known);
      if (known?.sharedGpu && !place) return { refused: { reason: "busy" } };
      const queue = asker.skipsQueue || place ? undefined : this.queueFor(envelope, allocator);
      const mayTake =
        queue && ((demand: ResourceDemand) => queue.mayStart(allocator, asker, envelope, demand));
      const offer = place
        ? planOffer(envelope, { ...allocator, free: allocator.machines, owed: [] }, place.host.pools)
        : planOffer(envelope, { ...allocator, mayTake }, known?.pools);
      if ("refused" in offer) {
        if (offer.refused.reason !== "busy" || asker.skipsQueue) return offer;
        // A lease that has lost its turn must not keep its pods or its claim.
        if (queue && known) this.deps.pods.dismiss(known);
        const freeAt = queue
          ? queue.expectedStart(allocator, asker, envelope)
          : expectedCapacityAt(envelope, allocator);
        return {
          refused: { ...(queue ? NOT_ITS_TURN : offer.refused), ...(freeAt !== undefined && { freeAt }) },
        };
      }
      const refused =
        (await this.deps.allocator.refusalOf({ ...envelope, workers: offer.workers })) ??
        this.deps.gas.refusalOf(leaseSeconds(envelope));
      return refused === undefined ? { ...offer, allocator, place } : { refused };
    } catch (error) {
      if (isDekuperError(error, "CLUSTER_UNREACHABLE")) return { refused: { reason: "cluster-unreachable" } };
      throw error;
    }
  }

  /**
   * Tells whether a task that may share a GPU can be recorded as it was judged. Its host may be on its way, another request may
   * have taken the place or become a host meanwhile, or the pod of an earlier place may still exist.
   */
  private isPlaceSettled(
    lease: LeaseRef,
    consumer: Address,
    envelope: Envelope,
    { place, allocator }: Exclude<OfferDecision, { readonly refused: Refusal }>,
  ): boolean {
    const { journal, gpuHosts, pods } = this.deps;
    if (journal.find(lease) !== undefined) return true;
    const now = gpuHosts?.placeFor(envelope, consumer, allocator);
    const isSame =
      now === undefined ? place === undefined : now.guest && isDeepStrictEqual(now.guest, place?.guest);
    return isSame === true && !pods.hasPods(lease);
  }

  /** Controllers do not queue: they are how other runs wait, and they fit beside any GPU task. */
  private queueFor(envelope: Envelope, { hasControllerSlot }: OfferContext): QuoteServiceDeps["queue"] {
    // One with large inputs gets no slot, and its member is still waiting at the terminal.
    const isController = hasControllerSlot || isLabController(envelope);
    return this.deps.queue?.isOn && !isController ? this.deps.queue : undefined;
  }

  /** Returns the tasks of the other leases that are running, or whose quote can still be ordered. */
  private soldBeside(own: LeaseRef | undefined): Envelope[] {
    const { journal, reader } = this.deps;
    const isSold = ({ steps, quote, result, left }: LeaseRecord): boolean =>
      steps.has("hired") ? (result ?? left) === undefined : (quote?.expiry ?? 0) >= reader.now();
    return journal
      .live()
      .filter((lease) => isSold(lease) && (own === undefined || leaseName(lease) !== leaseName(own)))
      .map(({ envelope }) => envelope);
  }

  /** Returns a refusal if a GPU order cannot be quoted yet, because its pods have failed or have not detected their GPUs. */
  private doubtOf(record: LeaseRecord): Refusal | undefined {
    if (record.envelope.resources.gpus === 0 && record.sharedGpu === undefined) return undefined;
    const standing = this.deps.pods.standingOf(record);
    if (standing.kind === "refused") return standing.refused;
    return standing.kind === "coming" ? { reason: "not-ready" } : undefined;
  }

  /** Returns the consumer's balance, less the prepayments for the task's other leases that are waiting on this node. */
  private async freeFor(
    lease: Pick<LeaseRecord, "taskId" | "index" | "consumer">,
    allocator: OfferContext,
  ): Promise<bigint> {
    const { accounts, pods } = this.deps;
    const others = pods
      .waiting()
      .filter(({ taskId, index }) => taskId === lease.taskId && index !== lease.index);
    const costs = others.map((other) => prepaymentOf(other, allocator));
    const free = costs.reduce((left, cost) => left - cost, await accounts.freeOf(lease.consumer));
    return free > 0n ? free : 0n;
  }

  /** Decides whether to prepare this lease beside the account's other orders. It may displace some of them. */
  private takeTurn(
    wanted: RequestedLease,
    allocator: OfferContext,
    balance: bigint,
  ): "now" | "wait" | "refuse" {
    const { pods, reader } = this.deps;
    const own = pods
      .waiting()
      .filter((lease) => lease.consumer === wanted.consumer && !pods.isDismissed(lease));
    if (own.some(({ taskId, index }) => taskId === wanted.taskId && index === wanted.index)) return "now";
    const unpaid = (lease: RequestedLease, askedAt: number): RequestedLease & UnpaidLease => {
      const { resources, workers, group } = lease.envelope;
      return { ...lease, resources, workers, group, askedAt, cost: prepaymentOf(lease, allocator) };
    };
    const others = own
      .filter(({ taskId }) => taskId !== wanted.taskId)
      .map((lease) => unpaid(lease, pods.lastAsked(lease)));
    const displaced = planLeaseAdmission(unpaid(wanted, reader.now()), others, { ...allocator, balance });
    if (typeof displaced === "string") return displaced;
    for (const lease of displaced) pods.dismiss(lease);
    return "now";
  }

  /** Tells whether an order is ready, and what it is waiting for. The client says when it has sent all data. */
  private standingOf(record: LeaseRecord): PrepareProgress | { readonly refused: Refusal } {
    const { pods } = this.deps;
    const standing = pods.standingOf(record);
    if (standing.kind === "refused") return standing;
    if (standing.kind === "coming") {
      const { doing, wantsLinks, wantsHubLinks } = standing;
      return {
        isReady: false,
        doing: toSentenceFragment(doing),
        ...(wantsLinks && { wantsLinks }),
        ...(wantsHubLinks && { wantsHubLinks }),
      };
    }
    if (!pods.hasGiven(record))
      return { isReady: false, doing: "waiting for the task's data", lacksData: true };
    if (standing.kind === "yielding")
      return { isReady: true, doing: "ready, and the pods are made when you order" };
    return standing.hasInputs
      ? { isReady: true, doing: "ready" }
      : { isReady: false, doing: "putting the task's data into the pods", isLoading: true };
  }

  private refuse(refused: Refusal): { readonly refused: Refusal } {
    this.deps.onRefusal(refused.reason);
    return { refused };
  }
}

/** Returns the amount that the order will lock in escrow for this lease. */
function prepaymentOf({ order, envelope, pools }: RequestedLease, allocator: OfferContext): bigint {
  const { rate = 0n } = placementOptionsFor(envelope.resources, allocator, pools)[0] ?? {};
  return costOf(rate * BigInt(envelope.workers), Math.min(order.duration, order.prepaid));
}

/** Raises `minWorkers` to `workers`, because the offer has already fixed the number of workers. */
const withAllWorkersRequired = (envelope: Envelope): Envelope => ({
  ...envelope,
  minWorkers: envelope.workers,
});

/** Returns the caller's account. The channel server only passes these requests on for signed-in consumers. */
function requireConsumer({ consumer }: Caller): Address {
  if (consumer === undefined) throw new Error("The caller has no consumer.");
  return consumer;
}

/** Lowercases a sentence's first letter and drops its period, so that it can be embedded in another message. */
function toSentenceFragment(sentence: string): string {
  return sanitizeText(sentence.charAt(0).toLowerCase() + sentence.slice(1).replace(/\.$/, ""), 200);
}
