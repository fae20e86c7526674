import {
  addFundsHint,
  costOf,
  DekuperError,
  formatAmount,
  formatCost,
  lowestRateOf,
  type Network,
} from "@dekuper/protocol";
import { formatUnits } from "viem";
import type { TokenInfo } from "../chain/account.ts";
import { type Commitments, commitmentsAfterStopping, readCommitments } from "../chain/balance.ts";
import { refuseFormerMember } from "../chain/lab-membership.ts";
import { partition } from "../lease/order/asking.ts";
import { type FoundOffers, findOffers } from "../lease/order/find.ts";
import { sizeRangeAt } from "../lease/order/fit.ts";
import { priceAt, type RunPrice, totalRateOf } from "../lease/order/limits.ts";
import { noProviderError } from "../lease/order/no-provider.ts";
import { gpusOfOffers, lookUpGpus, offeredGpus } from "../lease/order/offered-gpus.ts";
import { keptWorkerSize, rerunCostOf } from "../lease/order/rerun.ts";
import type { ResumeSummary } from "../lease/resume/resume-task.ts";
import type { Finding } from "../model/findings.ts";
import type { FoundOffer } from "../model/offer.ts";
import { leaseAt } from "../model/run.ts";
import { commonSize, withSize } from "../model/sizing.ts";
import type { TrustVerdict } from "../model/trust.ts";
import { type PreparedTask, withWorkerSize } from "../task/task.ts";
import { addressOf } from "../transport/signer.ts";
import { askStatus } from "../transport/status.ts";
import { trustOf } from "../transport/trust-gate.ts";
import type { Account, AccountSigner } from "./account.ts";
import type { SweepPlan } from "./groups/sweep-plan.ts";
import type { ControllerProposal } from "./managed/proposal.ts";
import type { InternalOverview, RunOverview } from "./overview.ts";
import { requireStage } from "./record.ts";

/** A waiting run is priced for this many providers, and takes whichever becomes free first. */
const MAX_AWAITED_PROVIDERS = 3;
/** The time allowed for the user to confirm. If a kept machine's lease would be too short by then, an extension is proposed. */
const CONFIRM_MARGIN_SECONDS = 60;

/**
 * The providers that a task would get, and what they would cost. `confirm` receives it before anything is paid. Amounts
 * are in token base units.
 *
 * @example
 * const { price, problem } = await dekuper.plan("task.yaml");
 * if (problem) throw problem;
 * console.log(price?.ratePerHour, price?.atMost);
 */
export interface Proposal extends FoundOffers {
  readonly task: PreparedTask;
  readonly token: TokenInfo;
  /** The account's balance and its other runs, excluding those that this task replaces. */
  readonly account: Commitments;
  /** The runs that will be stopped before this one is ordered. */
  readonly stopped: readonly RunOverview[];
  /** Number of runs like this one that are ordered together. */
  readonly trials: number;
  /** @internal For a sweep, what happens to each trial. `trials` counts only those that are launched. */
  readonly sweep?: SweepPlan | undefined;
  /** For a task with roles, what each role gets. `price` then covers all replicas, and `offers` are the lead's. */
  readonly roles?: readonly RoleProposal[] | undefined;
  /** The price of one run. On a kept machine, `atMost` covers all its runs. Missing if no provider accepts the task. */
  readonly price?: RunPrice | undefined;
  /** @internal The offers that `price` allows for. A sweep or a waiting run may get any of them. */
  readonly candidates?: readonly FoundOffer[] | undefined;
  /** @internal The GPUs that `price` buys for each worker. A sweep or a waiting run may get those of several providers. */
  readonly gpu?: string | undefined;
  /** The mistakes and risks that stop the launch, unless they are allowed or the user agrees to them. */
  readonly findings?: readonly Finding[] | undefined;
  /** The reason why the task cannot be ordered, if any. */
  readonly problem?: DekuperError | undefined;
  /** True if no provider is free now. `offers` then has the published prices of busy ones. */
  readonly isWaiting: boolean;
  /** @internal True if no provider has been asked. `isWaiting` is then true too, and `price` is that of the dearest which fits. */
  readonly isUnasked?: boolean | undefined;
  /** Set if the task reuses a kept machine, whose lease it extends by `seconds`. */
  readonly warm?: { readonly run: RunOverview; readonly seconds: number } | undefined;
  /** The active runs with the same name. Set only by `plan` and `propose`. */
  readonly namesakes?: readonly RunOverview[] | undefined;
  readonly resume?: ResumeSummary | undefined;
  /** Set for a managed run. It may be missing if the proposal has a `problem`. */
  readonly controller?: ControllerProposal | undefined;
  /** Set if the task starts from scratch, although `resume` could continue from this run's saved work. */
  readonly unused?: RunOverview | undefined;
}

export interface RoleProposal {
  readonly name: string;
  /** How many replicas must start together, and how many may run. A budget can make `most` lower than the task file's. */
  readonly fewest: number;
  readonly most: number;
  /** The providers that it would use, the best first. */
  readonly offers: readonly FoundOffer[];
  /** What all its replicas may cost. Missing if no provider accepts the role. */
  readonly price?: Proposal["price"];
  /** @internal The proposal for its first replica. */
  readonly first: Proposal;
}

interface ProposalOptions {
  readonly stopped: readonly RunOverview[];
  readonly trials: number;
  readonly waits: boolean;
  /** Goes by the providers' published prices alone, unless the task replaces a run. */
  readonly storesAtOnce?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Asks providers for offers, counting the capacity and money of the `stopped` runs as free. */
export async function proposeOrder(
  account: Account,
  access: AccountSigner,
  task: PreparedTask,
  how: ProposalOptions,
): Promise<Proposal> {
  const { stopped, trials } = how;
  await refuseFormerMember(access.market, addressOf(access));
  const [found, money] = await Promise.all([
    priceOffers(access, task, how),
    readAvailableFunds(account, access, stopped),
  ]);
  const hired = found.offers.slice(0, found.hires);
  const sized = await withWorkerSize(access.key, task, commonSize(hired));
  const proposal = { ...found, ...money, task: sized, stopped, trials };
  const { price, candidates = [] } = found;
  if (price === undefined) return { ...proposal, problem: noProviderError(task, found.declined) };
  const prepaid = costOf(totalRateOf(hired), task.order.prepaid);
  return {
    ...proposal,
    gpu: gpusOfOffers(candidates),
    problem:
      prepaid > money.account.free
        ? insufficientFundsError(prepaid, price.atMost - price.margin, money, access.market.network)
        : undefined,
  };
}

export type PricedOffers = FoundOffers & Pick<Proposal, "price" | "candidates" | "isWaiting" | "isUnasked">;

type OfferSource = Pick<AccountSigner, "market" | "links" | "otherKeys"> & Partial<AccountSigner>;

/** Asks providers for offers, and prices one run at the dearest of them that it may get. It needs no key. */
export async function priceOffers(
  access: OfferSource,
  task: PreparedTask,
  how: ProposalOptions,
): Promise<PricedOffers> {
  const { stopped, trials, waits, signal } = how;
  const isUnasked = how.storesAtOnce === true && stopped.length === 0;
  const asked = await findOffers({ ...access, task, signal, asksNobody: isUnasked });
  const isWanted = asked.offers.length === 0 ? waits || stopped.length > 0 : trials > 1;
  const busy = isWanted ? await busyOffers(access, task, asked, how) : { freed: [], others: [] };
  const { providers = 1 } = task.spec;
  const later = [...busy.freed, ...busy.others];
  const isLater = asked.offers.length === 0 && later.length >= providers && (waits || busy.freed.length > 0);
  const found = isLater
    ? {
        ...asked,
        offers: later,
        hires: providers,
        declined: asked.declined.filter((one) => !later.some(({ node }) => node === one.node)),
      }
    : asked;
  const isWaiting = isLater && busy.freed.length === 0;
  // Each trial may fill its providers, which forces the next trial onto more expensive ones.
  const candidates = (isLater ? later : [...found.offers, ...later]).slice(
    0,
    // The cheapest of those that were not asked may be gone for good.
    isUnasked ? undefined : Math.max(trials, isWaiting ? MAX_AWAITED_PROVIDERS : 1) * found.hires,
  );
  const ratePerHour = totalRateOf(
    candidates.toSorted((one, other) => Number(other.ratePerHour - one.ratePerHour)).slice(0, found.hires),
  );
  if (found.offers.length === 0) return { ...found, isWaiting };
  return {
    ...found,
    isWaiting,
    ...(isUnasked && { isUnasked }),
    candidates,
    price: priceAt(task, ratePerHour),
  };
}

/** Prices one more run on a kept machine. Throws as `rerunCostOf` does. */
export async function proposeRerun(
  account: Account,
  access: AccountSigner,
  task: PreparedTask,
  run: InternalOverview,
  trust: TrustVerdict,
): Promise<Proposal> {
  const launched = requireStage("launched", run.record).run;
  const lease = leaseAt(launched, 0);
  const { node, provider, workers, ratePerHour } = lease;
  const [{ seconds }, money] = await Promise.all([
    rerunCostOf(access.market, lease, task, CONFIRM_MARGIN_SECONDS),
    readAvailableFunds(account, access, [run]),
  ]);
  const gpu = lease.gpu ?? (await lookUpGpus(access.market, launched.spec.resources, lease));
  const offers = [{ node, provider, workers, ratePerHour, gpu, trust, hasImage: true, paid: 0n }];
  const found = { offers, hires: 1, ways: [], declined: [] };
  return {
    ...found,
    ...money,
    task: await withWorkerSize(access.key, task, keptWorkerSize(launched)),
    stopped: [],
    trials: 1,
    isWaiting: false,
    price: priceAt(task, ratePerHour, run.atMost + costOf(ratePerHour, seconds)),
    gpu,
    warm: { run, seconds },
  };
}

/** Adds up the funds of the ordering key and the current key, because the current key covers a former key's shortfall. */
async function readAvailableFunds(
  account: Account,
  access: AccountSigner,
  stopped: readonly InternalOverview[],
): Promise<Pick<Proposal, "account" | "token">> {
  const [current] = account.signers;
  const payers = [...new Set([addressOf(current), addressOf(access)])];
  const [token, ...all] = await Promise.all([
    current.market.token(),
    ...payers.map((payer) => readCommitments(current.market, payer)),
  ]);
  const together = {
    free: all.reduce((sum, { free }) => sum + free, 0n),
    leases: all.flatMap(({ leases }) => leases),
  };
  return {
    token,
    account: commitmentsAfterStopping(
      together,
      stopped.flatMap(({ leases }) => leases),
    ),
  };
}

/**
 * Estimates offers for busy providers from their highest published prices, cheapest first. `freed` holds the providers
 * that are busy with a run that is about to be stopped.
 */
async function busyOffers(
  { market, links, otherKeys }: OfferSource,
  task: PreparedTask,
  { declined }: FoundOffers,
  { stopped, signal }: ProposalOptions,
) {
  const { spec, rateCap } = task;
  const [present, silent] = partition(
    declined.filter(({ isForNow }) => isForNow),
    ({ node }) => !links.isSilent(node),
  );
  const workers = spec.workers / (spec.providers ?? 1);
  const offers = (present.length >= (spec.providers ?? 1) ? present : [...present, ...silent]).map(
    async ({ node, provider }) => {
      const { offer, paid } = await market.node(node);
      if (offer === undefined) return [];
      const sizes = sizeRangeAt(task, offer, spec.workers);
      const { resources } = withSize(task, sizes?.most);
      const rates = offer.machines.map((machine) =>
        lowestRateOf({ ...offer, machines: [machine] }, resources, workers),
      );
      const highest = rates.reduce(
        (most, rate) => (rate > most ? rate : most),
        lowestRateOf(offer, resources, workers),
      );
      const ratePerHour = rateCap !== undefined && rateCap < highest ? rateCap : highest;
      const run = stopped.find(({ leases }) =>
        leases.some((lease) => lease.node === node && lease.state === "running"),
      );
      const lease = run?.leases.find((one) => one.node === node);
      const owner = otherKeys.find((other) => addressOf(other) === run?.consumer)?.links ?? links;
      // Stopping the run will not make a node available if it does not answer.
      const isFreed =
        lease !== undefined && (await askStatus(owner, lease, signal).then(Boolean, () => false));
      const found: FoundOffer = {
        node,
        provider,
        region: offer.region,
        ...(offer.interruptible && { interruptible: offer.interruptible }),
        workers,
        ratePerHour,
        paid,
        ...(sizes && { fit: sizes.fitOf(sizes.most) }),
        gpu: offeredGpus(offer, resources),
        hasImage: false,
        // The search has just read the endorsements.
        trust: await trustOf({ market, links }).verdict(node, task.choice, Number.POSITIVE_INFINITY),
      };
      return [{ found, isFreed }];
    },
  );
  const sorted = (await Promise.all(offers))
    .flat()
    .sort((one, other) => Number(one.found.ratePerHour - other.found.ratePerHour));
  const [freed, others] = partition(sorted, ({ isFreed }) => isFreed);
  return { freed: freed.map(({ found }) => found), others: others.map(({ found }) => found) };
}

export function insufficientFundsError(
  needs: bigint,
  atMost: bigint,
  { account: { free }, token }: Pick<Proposal, "account" | "token">,
  network: Network,
): DekuperError {
  // A member should have to ask the founder only once.
  const amount = network.lab
    ? formatCost((atMost > needs ? atMost : needs) - free, token).replaceAll(/,| .*/g, "")
    : formatUnits(needs - free, token.decimals);
  return new DekuperError(
    "INSUFFICIENT_FUNDS",
    `The run needs ${formatAmount(needs, token)} in advance; your balance is ${formatAmount(free, token)}.`,
    {
      details: { needs, free },
      hint: addFundsHint(network, amount, free === 0n),
    },
  );
}
