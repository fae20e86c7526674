import { costOf, DekuperError, FEATURES, formatAmount, lowestRateOf } from "@dekuper/protocol";
import type { TokenInfo } from "../chain/account.ts";
import { afterStopping, type Commitments, readCommitments } from "../chain/balance.ts";
import { split } from "../lease/order/asking.ts";
import { type FoundOffers, findOffers } from "../lease/order/find.ts";
import { sizeRangeAt } from "../lease/order/fit.ts";
import { rateOfAll } from "../lease/order/limits.ts";
import { noProvider } from "../lease/order/no-provider.ts";
import { keptSize, rerunCostOf } from "../lease/order/rerun.ts";
import type { ResumeFacts } from "../lease/resume/resume-task.ts";
import type { FoundOffer } from "../model/offer.ts";
import { leaseAt } from "../model/run.ts";
import { commonSize, withSize } from "../model/sizing.ts";
import { type PreparedTask, resized } from "../task/task.ts";
import { addressOf } from "../transport/signer.ts";
import { askStatus } from "../transport/status.ts";
import type { Access, Account } from "./account.ts";
import type { ControllerProposal } from "./managed/proposal.ts";
import type { RunOverview } from "./overview.ts";
import { requireAt } from "./record.ts";

/** A run that waits takes the first of this many providers that becomes free. */
const AWAITED = 3;
/** A kept machine must last for a run that starts this much later, in seconds. Otherwise the user is asked about an extension. */
const ANSWER_SECONDS = 60;

/** What a task would get, and what that would cost. Nothing is paid before the user has seen it. Amounts in token base units. */
export interface Proposal extends FoundOffers {
  readonly task: PreparedTask;
  readonly token: TokenInfo;
  /** The balance and the account's other runs, without those that the task replaces. */
  readonly account: Commitments;
  /** The runs that are stopped first. */
  readonly stopped: readonly RunOverview[];
  /** Number of runs like this one that are ordered together. */
  readonly trials: number;
  /** For one run. `atMost` of a kept machine counts all its runs. Missing if no provider takes the task. */
  readonly price?: { readonly ratePerHour: bigint; readonly atMost: bigint } | undefined;
  /** Why it cannot be ordered. */
  readonly problem?: DekuperError | undefined;
  /** True if no provider is free now. `offers` then has the published prices of busy ones. */
  readonly isWaiting: boolean;
  /** Set if it uses a kept machine, whose lease it extends by these seconds. */
  readonly warm?: { readonly run: RunOverview; readonly seconds: number } | undefined;
  /** The active runs of the same name. Only a plan has them. */
  readonly namesakes?: readonly RunOverview[] | undefined;
  readonly resume?: ResumeFacts | undefined;
  /** Set for a managed run, unless that has a `problem`. */
  readonly controller?: ControllerProposal | undefined;
  /** The run from whose saved work `resume` would go on, if the task starts from the beginning. */
  readonly unused?: RunOverview | undefined;
}

interface Proposing {
  readonly stopped: readonly RunOverview[];
  readonly trials: number;
  readonly waits: boolean;
  readonly signal?: AbortSignal | undefined;
}

/** Asks the providers, as they will be once some runs are stopped. */
export async function proposeOrder(
  account: Account,
  access: Access,
  task: PreparedTask,
  how: Proposing,
): Promise<Proposal> {
  const { stopped, trials, waits, signal } = how;
  const [asked, money] = await Promise.all([
    findOffers({ ...access, task, signal }),
    moneyOf(account, access, stopped),
  ]);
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
  // Each trial may fill its providers, so that the next one takes dearer ones.
  const candidates = (isLater ? later : [...found.offers, ...later]).slice(
    0,
    Math.max(trials, isWaiting ? AWAITED : 1) * found.hires,
  );
  const ratePerHour = rateOfAll(
    candidates.toSorted((one, other) => Number(other.ratePerHour - one.ratePerHour)).slice(0, found.hires),
  );
  const sized = await resized(access.key, task, commonSize(found.offers.slice(0, found.hires)));
  const proposal = { ...found, ...money, task: sized, stopped, trials, isWaiting };
  if (found.offers.length === 0) return { ...proposal, problem: noProvider(task, found.declined) };
  const prepaid = costOf(rateOfAll(found.offers.slice(0, found.hires)), task.order.prepaid);
  return {
    ...proposal,
    price: { ratePerHour, atMost: costOf(ratePerHour, task.order.duration) },
    problem: prepaid > money.account.free ? tooPoor(prepaid, money) : undefined,
  };
}

/** Prices one more run on a kept machine. Throws as `rerunCostOf` does. */
export async function proposeRerun(
  account: Account,
  access: Access,
  task: PreparedTask,
  run: RunOverview,
): Promise<Proposal> {
  const launched = requireAt("launched", run.record).run;
  const lease = leaseAt(launched, 0);
  const { node, provider, workers, ratePerHour, features } = lease;
  const [{ seconds, atMost }, money] = await Promise.all([
    rerunCostOf(access.market, lease, task, ANSWER_SECONDS),
    moneyOf(account, access, [run]),
  ]);
  const offers = [{ node, provider, workers, ratePerHour, features, hasImage: true, paid: 0n }];
  const found = { offers, hires: 1, ways: [], declined: [] };
  return {
    ...found,
    ...money,
    task: await resized(access.key, task, keptSize(launched)),
    stopped: [],
    trials: 1,
    isWaiting: false,
    price: { ratePerHour, atMost },
    warm: { run, seconds },
  };
}

/** The current key pays for what a former one lacks. */
async function moneyOf(
  account: Account,
  access: Access,
  stopped: readonly RunOverview[],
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
    account: afterStopping(
      together,
      stopped.flatMap(({ leases }) => leases),
    ),
  };
}

/** Returns the highest published prices of the providers that are busy now, the lowest first. `freed`: with a run that is stopped. */
async function busyOffers(
  { market, links, otherKeys }: Access,
  task: PreparedTask,
  { declined }: FoundOffers,
  { stopped, signal }: Proposing,
) {
  const { spec, rateCap } = task;
  const [present, silent] = split(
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
      // A node that does not answer will not be free either.
      const isFreed =
        lease !== undefined && (await askStatus(owner, lease, signal).then(Boolean, () => false));
      // Its real offer tells later what it lacks.
      const found: FoundOffer = {
        node,
        provider,
        region: offer.region,
        workers,
        ratePerHour,
        paid,
        ...(sizes && { fit: sizes.fitOf(sizes.most) }),
        hasImage: false,
        features: FEATURES,
      };
      return [{ found, isFreed }];
    },
  );
  const sorted = (await Promise.all(offers))
    .flat()
    .sort((one, other) => Number(one.found.ratePerHour - other.found.ratePerHour));
  const [freed, others] = split(sorted, ({ isFreed }) => isFreed);
  return { freed: freed.map(({ found }) => found), others: others.map(({ found }) => found) };
}

function tooPoor(
  needs: bigint,
  { account: { free }, token }: Pick<Proposal, "account" | "token">,
): DekuperError {
  return new DekuperError(
    "INSUFFICIENT_FUNDS",
    `The run needs ${formatAmount(needs, token)} in advance; your balance is ${formatAmount(free, token)}.`,
    {
      details: { needs, free },
      hint: `\`dekuper account deposit ${formatAmount(needs - free, token).split(" ")[0]}\` adds what is missing.`,
    },
  );
}
