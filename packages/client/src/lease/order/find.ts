/**
 * Searches the market for providers that can run a task. Nodes are first filtered by the trust policy and by the hardware and
 * prices that they advertise, and the remaining ones are asked for a live offer. Nodes that are ruled out are returned with the
 * reason, so that the user can see what to change.
 */

import {
  type AnswerOf,
  closedTo,
  DekuperError,
  destinationsOf,
  type Envelope,
  envelopeOf,
  fewestOf,
  isDekuperError,
  isPassing,
  leaseSeconds,
  lowestRateOf,
  misfitOf,
  mismatchedProtocolOf,
  plainText,
  type Refusal,
  type RequestOf,
  refusalMessage,
  refusalWords,
  unsharedPathOf,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Market } from "../../chain/market.ts";
import type { MarketNode } from "../../chain/nodes.ts";
import type { Project } from "../../data/volumes/project.ts";
import { budgetAfter } from "../../model/budget.ts";
import type { OutcomeSource } from "../../model/lease-outcome.ts";
import type { DeclinedOffer, DeclineReason, FoundOffer, StrangerPrice } from "../../model/offer.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import { type OfferedSize, type Sizing, withSize } from "../../model/sizing.ts";
import { type WorkerLayout, withWorkerLayout, workerLayoutsOf } from "../../model/spread.ts";
import type { TrustVerdict } from "../../model/trust.ts";
import { neededHosts } from "../../task/needed-hosts.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { isConnectionFailure } from "../../transport/retries.ts";
import { connectionsFor, trustOf } from "../../transport/trust-gate.ts";
import {
  type Candidate as Asked,
  askInWaves,
  GraceTimer,
  partition,
  prioritizeCandidates,
  promisingNodesOf,
} from "./asking.ts";
import type { PendingOffer } from "./capacity-watch.ts";
import { type CheaperGpu, cheaperGpuThan } from "./cheaper-gpu.ts";
import { eligibleNodes, type NodeSource } from "./chosen-nodes.ts";
import { isLastResort, negotiateSize, type SizeRange, sizeRangeAt, smallestSpec } from "./fit.ts";
import { affordableOffers, type PriceLimits, priceRefusal, totalRateOf } from "./limits.ts";
import { offeredGpus } from "./offered-gpus.ts";
import { readProviderRecords } from "./provider-records.ts";
import { byPrice, expectedLossOf, hasFailedRecently, rankOffers } from "./ranking.ts";
import { chooseConnectedOffers, type SiteRoute } from "./routes.ts";
import { cheapestStranger } from "./strangers.ts";

/** Ask more nodes if there are fewer offers than this. */
const ENOUGH_OFFERS = 3;
/** An offer does not count towards those if this share of the work is likely to be lost. */
const NOTABLE_LOSS = 0.1;
const RECENT_NODE_COUNT = 3;
/** For each provider that it needs, a waiting run stops asking once this many nodes are busy, or this many have been asked. */
const WAITING_LIMITS = { busy: 16, asked: 120 } as const;
/** How long a node may take to answer, in milliseconds. */
const REQUEST_TIMEOUT_MS = 12_000;

interface Candidate extends Asked {
  readonly provider: string;
  /** Maximum number of workers that the task can pay for at this node. */
  readonly workers: number;
  readonly sizes: SizeRange | undefined;
  readonly trust: TrustVerdict;
}

/** The result of searching the market for a task. */
export interface FoundOffers {
  /** The run would use the first `hires` offers, and the rest are fallbacks. Empty if there are too few providers. */
  readonly offers: readonly FoundOffer[];
  /** The number of providers that the run would use together. */
  readonly hires: number;
  /** The measured connections between those providers. Nodes do not measure for an account without a balance. */
  readonly ways: readonly SiteRoute[];
  readonly declined: readonly DeclinedOffer[];
  /** The cheapest node outside the trust policy, if it advertises a lower price than these offers. */
  readonly stranger?: StrangerPrice | undefined;
  /** @internal Set if the task has no GPU, and would cost less with one. */
  readonly cheaperGpu?: CheaperGpu | undefined;
}

interface AskedOffers extends Pick<FoundOffers, "offers" | "declined" | "cheaperGpu"> {
  /** The requests that were refused for now, and those that got offers. */
  readonly pending: readonly PendingOffer[];
  readonly strangers: readonly MarketNode[];
}

interface FindOffersOptions {
  readonly market: NodeSource & Pick<Market, "token"> & Parameters<typeof readProviderRecords>[0];
  readonly links: Pick<PeerConnections, "ask" | "isSilent"> & Partial<Pick<PeerConnections, "fileRoute">>;
  readonly task: PriceLimits & {
    readonly choice?: ProviderChoice | undefined;
    readonly project?: Project | undefined;
    readonly indexHosts?: readonly string[] | undefined;
    readonly sizing?: Sizing | undefined;
  };
  /** The nodes that are already part of the run. New nodes must be able to reach them. */
  readonly members?: readonly Address[] | undefined;
  /** @internal What supervisors have seen of earlier leases. Without it, offers are ranked by the chain's history alone. */
  readonly outcomes?: OutcomeSource | undefined;
  /** Nodes to leave out. */
  readonly without?: readonly Address[] | undefined;
  /** @internal Called after the search with the requests worth repeating. There are none if it found providers. */
  readonly onSearched?: ((pending: readonly PendingOffer[]) => void) | undefined;
  /** @internal The id of the run's ticket, with which nodes that have a queue serve it in its turn. */
  readonly ticket?: Hex | undefined;
  /** @internal Asks no node. Those whose advertised offers fit the task are returned as busy. */
  readonly asksNobody?: boolean | undefined;
  /** @internal True if the task starts together with others, and so may have to queue even at nodes that have room. */
  readonly isInGang?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Asks the most suitable nodes for their prices. Offers are sorted by price per worker plus the work that this consumer
 * can expect to lose there. Nothing is reserved, and slow or dead nodes do not delay the others. If the task needs
 * several providers, they measure the connections between them.
 */
export async function findOffers(from: FindOffersOptions): Promise<FoundOffers> {
  let found: FoundOffers = { offers: [], hires: 0, ways: [], declined: [] };
  const pending: PendingOffer[] = [];
  for (const shape of workerLayoutsOf(from.task.spec)) {
    const asked = await askForOffers(from, shape);
    pending.push(...pendingOffersOf(asked, shape, pending, from.isInGang));
    found = await chooseProviders(from, shape, asked);
    // The steadiest providers may exceed the price limits together, although cheaper ones would not.
    if (found.hires === 0 && shape.fewest > 1 && asked.offers.some(({ record }) => record?.failed))
      found = await chooseProviders(from, shape, { ...asked, offers: asked.offers.toSorted(byPrice) });
    // Extra vCPUs can use up each provider's share of the price limits, leaving too little for a more expensive provider. In
    // that case, search again with the minimum of vCPUs.
    const { sizing, rateCap, budget } = from.task;
    const isLimited = (rateCap ?? budget) !== undefined && sizing?.open.vCpus !== undefined;
    if (isLimited && shape.most > 1 && found.hires < shape.most) {
      const frugal = await chooseProviders(from, shape, await askForOffers(from, shape, true));
      if (frugal.hires > found.hires) found = frugal;
    }
    const smallest = { ...from.task, spec: smallestSpec(from.task) };
    const stranger = cheapestStranger(
      asked.strangers,
      smallest,
      found.offers.slice(0, found.hires),
      shape.each,
    );
    if (stranger !== undefined) found = { ...found, stranger };
    if (asked.cheaperGpu !== undefined && found.hires === 1)
      found = { ...found, cheaperGpu: asked.cheaperGpu };
    if (found.offers.length > 0) break;
  }
  from.onSearched?.(found.offers.length > 0 && !from.isInGang ? [] : pending);
  return found;
}

/**
 * Returns the requests worth repeating. A run has one ticket at a node, so it queues for the first layout that nodes with a
 * queue can complete. If it has enough offers already, something other than room is lacking.
 */
function pendingOffersOf(
  { offers, pending }: AskedOffers,
  { fewest }: WorkerLayout,
  earlier: readonly PendingOffer[],
  isInGang = false,
): PendingOffer[] {
  const turnsNeeded = fewest - offers.filter(({ hasQueue }) => !hasQueue).length;
  if (isInGang && turnsNeeded <= 0) return []; // it has a provider, and only waits for the rest of its gang
  const isQueueing =
    (offers.length < fewest || isInGang) &&
    pending.filter(({ hasQueue }) => hasQueue).length >= turnsNeeded &&
    !earlier.some((one) => one.turnsNeeded !== undefined);
  return pending.flatMap((one) => {
    if (isQueueing && one.hasQueue && one.request.ticket) return { ...one, turnsNeeded };
    return offers.some(({ node }) => node === one.node) ? [] : one;
  });
}

/** Chooses providers that reach each other and that the task can pay for together. */
async function chooseProviders(
  { market, links, task, members, signal }: FindOffersOptions,
  { fewest, most }: WorkerLayout,
  { offers, declined }: Pick<FoundOffers, "offers" | "declined">,
): Promise<FoundOffers> {
  const token = await market.token();
  const isQuote = members === undefined; // connections are measured again before ordering
  const { chosen, ways, apart } = await chooseConnectedOffers({
    links,
    task,
    token,
    offers,
    most,
    members,
    isQuote,
    signal,
  });
  const refused = apart.map(({ offer, reason }) => ({ ...nameOf(offer), ...reason }));
  if (chosen.length >= Math.max(1, fewest)) {
    const others = offers.filter(
      (offer) => !chosen.includes(offer) && !apart.some((each) => each.offer === offer),
    );
    return {
      offers: [...(await Promise.all(chosen.map((offer) => withFileRoute(links, offer)))), ...others],
      hires: chosen.length,
      ways,
      declined: [...declined, ...refused],
    };
  }
  const dear =
    affordableOffers(task, offers, token).length < Math.min(fewest, offers.length)
      ? priceRefusal(task, totalRateOf(offers.slice(0, fewest)), token, "together with others, ")
      : undefined;
  const reason = dear ?? {
    words: `is free, but the task needs ${fewest} providers`,
    isForNow: offers.length + declined.filter(({ isForNow }) => isForNow).length >= fewest,
  };
  const free = offers
    .filter((offer) => !apart.some((each) => each.offer === offer))
    .map((offer) => ({ ...nameOf(offer), ...reason }));
  return {
    offers: [],
    hires: 0,
    ways: [],
    declined: [...free, ...withCommonFreeTime(declined, fewest - offers.length), ...refused],
  };
}

/** A task that lacks several providers has room at none of them before the last of those is free. */
function withCommonFreeTime(declined: readonly DeclinedOffer[], lacking: number): readonly DeclinedOffer[] {
  if (lacking <= 1) return declined;
  const earliest = declined.flatMap(({ freeAt }) => freeAt ?? []).sort((one, other) => one - other)[
    lacking - 1
  ];
  return declined.map(({ freeAt, ...one }) =>
    freeAt === undefined || earliest === undefined ? one : { ...one, freeAt: Math.max(freeAt, earliest) },
  );
}

async function withFileRoute(links: FindOffersOptions["links"], offer: FoundOffer): Promise<FoundOffer> {
  const files = await links.fileRoute?.(offer.node).catch(() => undefined); // the upload reports a lost node
  return files === undefined || files.kind === "direct" ? offer : { ...offer, files };
}

const nameOf = ({ node, provider }: FoundOffer) => ({ node, provider });

/** With `isFrugal`, the task asks for only the minimum number of vCPUs. */
async function askForOffers(
  from: FindOffersOptions,
  shape: WorkerLayout,
  isFrugal = false,
): Promise<AskedOffers> {
  const { market, without = [], ticket, signal } = from;
  const { choice } = from.task;
  const links = connectionsFor(from.links, choice);
  const task = { ...from.task, spec: withWorkerLayout(smallestSpec(from.task), shape.most, shape.each) };
  const envelope = envelopeOf(task.spec);
  const { resources } = task.spec;
  const hosts = neededHosts(task);
  const acceptsInterruption = task.choice?.interruptible === true;
  const interruptionRefusal = ({ interruptible }: Pick<FoundOffer, "interruptible">): Refusal | undefined =>
    interruptible && !acceptsInterruption ? { reason: "interruptible" } : undefined;
  const [chosen, token, records] = await Promise.all([
    eligibleNodes(market, resources.isolation, choice, trustOf(from)),
    market.token(),
    readProviderRecords(market, from.outcomes).catch(() => undefined), // an RPC failure is reported when ordering
  ]);
  signal?.throwIfAborted();
  const fewest = fewestOf(envelope);
  const declined = chosen.declined.filter(({ node }) => !without.includes(node));
  const candidates: Candidate[] = [];
  for (const node of chosen.nodes) {
    if (node.offer === undefined || node.isRetired || without.includes(node.address)) continue;
    const workers = affordableWorkers(task, envelope, lowestRateOf(node.offer, resources, 1));
    const sizes = sizeRangeAt(isFrugal ? { ...task, rateCap: 0n } : task, node.offer, workers * shape.most);
    const candidate = {
      ...node,
      sizes,
      provider: node.offer.name,
      workers,
      announcedRate: lowestRateOf(node.offer, resources, workers),
    };
    // An offer lists only machines that are ready, so the list can be empty while a kubelet restarts.
    const misfit =
      node.offer.machines.length === 0
        ? { reason: "no-machines" }
        : (misfitOf(resources, fewest, node.offer) ??
          closedTo(destinationsOf(task.spec), node.offer.network) ??
          unsharedPathOf(task.spec.sharedPaths, node.offer.sharedFolders) ??
          sizes?.refusal ??
          interruptionRefusal(node.offer));
    const reason = misfit ? toDeclineReason(misfit) : priceRefusal(task, candidate.announcedRate, token);
    if (reason === undefined) candidates.push(candidate);
    else declined.push({ node: node.address, provider: candidate.provider, ...reason });
  }

  const answers = new Map<Candidate, FoundOffer | DeclineReason>();
  const lastRequests = new Map<Address, Pick<PendingOffer, "request" | "hasQueue">>();
  const isOffer = (answer: FoundOffer | DeclineReason): answer is FoundOffer => !("words" in answer);
  const countOffers = (counts = (_: FoundOffer) => true) =>
    [...answers.values()].filter((answer) => isOffer(answer) && !hasFailedRecently(answer) && counts(answer))
      .length;
  const search = new AbortController();
  const until = AbortSignal.any([search.signal, ...(signal ? [signal] : [])]);
  const grace = new GraceTimer(() => search.abort());
  const requestOf = ({ address, workers }: Candidate, size: OfferedSize | undefined): RequestOf<"offer"> => {
    const volumes = task.project?.idsAt(address);
    return {
      envelope: { ...withoutUrlQueries(envelopeOf(withSize(task, size))), workers },
      ...(volumes?.length && { volumes }),
      ...(hosts.length > 0 && { hosts }),
      ...(acceptsInterruption && { acceptsInterruption }),
      ...(ticket && { ticket }),
    };
  };
  let busy = 0;
  const askOne = async (candidate: Candidate): Promise<readonly Address[] | undefined> => {
    const { address, provider, offer, paid, workers, sizes, trust } = candidate;
    answers.set(candidate, { words: "did not answer in time", isForNow: true });
    try {
      const inTime = AbortSignal.any([until, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]);
      const ask = async (size: OfferedSize | undefined): Promise<AnswerOf<"offer">> => {
        const request = requestOf(candidate, size);
        lastRequests.set(address, { request });
        const answer = await links.ask(address, "offer", request, inTime);
        if (("refused" in answer ? answer.refused : answer).hasQueue)
          lastRequests.set(address, { request, hasQueue: true });
        const refused = "refused" in answer ? undefined : interruptionRefusal(answer);
        return refused === undefined ? answer : { refused };
      };
      const isTooDear = (rate: bigint) => priceRefusal(task, rate, token) !== undefined;
      const { alive, spareStorageMiB: _, ...answer } = await negotiateSize(sizes, ask, isTooDear);
      const lacksRegistry =
        market.network?.deployment.allowanceRegistry !== undefined && !offer?.readsAllowances;
      const reason =
        "refused" in answer
          ? toDeclineReason(answer.refused, lacksRegistry)
          : answer.workers < fewest || answer.workers > workers
            ? { words: `offers ${answer.workers} workers, which was not asked for`, isForNow: false }
            : answer.ratePerHour === 0n
              ? { words: "names no price", isForNow: false }
              : priceRefusal(task, answer.ratePerHour, token);
      const record = records?.get(address);
      const gpu =
        "refused" in answer
          ? undefined
          : offer && offeredGpus(offer, withSize(task, answer.fit?.size).resources, answer);
      const found = {
        ...answer,
        node: address,
        provider,
        region: offer?.region,
        paid,
        trust,
        ...(gpu && { gpu }),
        ...(record && { record }),
      } as FoundOffer;
      answers.set(candidate, reason ?? found);
      if (reason?.isForNow) busy++;
      if (countOffers() >= shape.fewest && !until.aborted) grace.begin();
      return alive;
    } catch (error) {
      const protocol = mismatchedProtocolOf(error);
      if (isDekuperError(error, "VERSION_UNSUPPORTED"))
        answers.set(candidate, {
          words: error.message,
          isForNow: false,
          mustUpgrade: true,
          ...(protocol !== undefined && { protocol }),
        });
      else if (error instanceof DekuperError)
        answers.set(candidate, {
          words: isConnectionFailure(error) && !error.details.proxy ? "cannot be reached" : error.message,
          isForNow: true,
        });
      return undefined;
    }
  };
  const hasAskedEnough = (): boolean =>
    ticket !== undefined &&
    !from.isInGang &&
    (busy >= WAITING_LIMITS.busy * shape.most ||
      (busy > 0 && answers.size >= WAITING_LIMITS.asked * shape.most));
  // Nodes that could not be reached recently come last.
  const isEnough = (next: Candidate) =>
    hasAskedEnough() ||
    countOffers(
      (offer) => !isLastResort(offer) && expectedLossOf(offer, task.spec.duration) < NOTABLE_LOSS,
    ) >= (links.isSilent(next.address) ? shape.fewest : shape.most - 1 + ENOUGH_OFFERS);
  // Ask the nodes of recent runs first, because they may have the project's data cached.
  const recent = task.project === undefined ? [] : [...(records?.keys() ?? [])].slice(-RECENT_NODE_COUNT);
  const first = [...recent, ...(ticket === undefined ? [] : promisingNodesOf(from.links))];
  const order = partition(
    prioritizeCandidates(candidates, links),
    ({ address }) => first.includes(address) && !links.isSilent(address),
  ).flat();
  if (from.asksNobody) for (const one of order) answers.set(one, { words: "was not asked", isForNow: true });
  await askInWaves(from.asksNobody ? [] : order, {
    ask: askOne,
    isEnough,
    onHint: () => grace.renew(),
    until,
  });
  grace.end();
  search.abort();
  signal?.throwIfAborted();
  const offers = rankOffers([...answers.values()].filter(isOffer), task.spec.duration);
  for (const [{ address: node, provider }, answer] of answers)
    if (!isOffer(answer)) declined.push({ node, provider, ...answer });
  const pending = [...declined.filter(({ isForNow }) => isForNow), ...offers].flatMap(
    ({ node, provider }) => {
      const last = lastRequests.get(node);
      return last === undefined ? [] : { node, provider, ...last, ...(choice && { choice }) };
    },
  );
  for (const one of hasAskedEnough() ? order : []) {
    if (answers.has(one)) continue;
    const request = requestOf(one, undefined);
    pending.push({ node: one.address, provider: one.provider, request, ...(choice && { choice }) });
  }
  const advertised = [...answers].flatMap(([{ offer }, answer]) => (isOffer(answer) && offer) || []);
  const cheaperGpu = cheaperGpuThan(offers[0], resources, advertised);
  return { offers, declined, pending, strangers: chosen.strangers, cheaperGpu };
}

/** The query of an input's URL may be a signature. A price does not depend on it, so only the chosen node gets it. */
function withoutUrlQueries(envelope: Envelope): Envelope {
  const remoteInputs = envelope.remoteInputs?.map((input) => ({
    ...input,
    from: input.from.replace(/\?[^#]*/, ""),
  }));
  return { ...envelope, ...(remoteInputs && { remoteInputs }) };
}

/** Returns how many workers a task can pay for at this hourly price. Never fewer than the task needs. */
function affordableWorkers(
  { spec, rateCap, budget }: PriceLimits,
  envelope: Envelope,
  rateOfOne: bigint,
): number {
  const limits = [rateCap, budgetAfter(budget).rateFor(leaseSeconds(spec))];
  const counts = limits.flatMap((most) => (most === undefined ? [] : [most / rateOfOne]));
  return Math.max(fewestOf(envelope), Math.min(envelope.workers, ...counts.map(Number)));
}

/** `lacksRegistry` is true if the market has an allowance registry that the node does not read. */
function toDeclineReason(refusal: Refusal, lacksRegistry = false): DeclineReason {
  const parts =
    refusal.reason === "not-served" && lacksRegistry
      ? `${refusalWords(refusal)}, and none of their allowances until its network file has the allowance registry`
      : refusalMessage(refusal);
  return {
    words: plainText(parts),
    isForNow: isPassing(refusal),
    ...(refusal.freeAt !== undefined && { freeAt: refusal.freeAt }),
    ...(refusal.reason === "interruptible" && { isInterruptible: true }),
    ...(refusal.reason === "image-host" && { refusesRegistry: true }),
    ...(typeof parts !== "string" && { parts }),
  };
}
