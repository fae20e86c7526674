/**
 * Prices a draft while the user edits it. When typing pauses, the draft is parsed and loaded as a task, and providers are
 * asked for offers. The previous result stays on screen meanwhile, and `isCurrent` prevents an order at a stale price.
 */

import type { Dekuper, Proposal, RunOptions } from "@dekuper/client";
import { findOffers } from "@dekuper/client";
import {
  affordableSeconds,
  type FoundOffers,
  type PricedOffers,
  priceAt,
  priceOffers,
  totalRateOf,
} from "@dekuper/client/internal/offers";
import type { ResumeSummary, SweepPlan } from "@dekuper/client/internal/runs";
import { loginsOf, type PreparedTask, trialsOf } from "@dekuper/client/internal/tasks";
import { DekuperError, envelopeOf, type TaskFile, toJson } from "@dekuper/protocol";
import { keepPreviousData, skipToken, useQuery } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import { useSettled } from "../../ui/use-settled.ts";
import { type Draft, sweepsOf, taskFileOf } from "../draft/draft.ts";
import { isFormEditable } from "../draft/edit.ts";
import { describeUncheckedData } from "../draft/recipe.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useCommitments } from "../market/market-queries.ts";
import { proposeRepeat, runOptionsOf, submissionsOf } from "../order/place-order.ts";
import { useConnectionsContext } from "../peers/links-provider.tsx";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useUserTrust } from "../trust/use-trust.ts";

/** How long typing must pause before providers are asked for prices, in milliseconds. They rate-limit each host. */
const PRICING_DEBOUNCE_MS = 400;
/** Interval between price requests while the page is visible. The shorter interval below applies until there is an offer. */
const PRICE_POLL_INTERVAL_MS = 20_000;
const NO_OFFER_POLL_INTERVAL_MS = 5_000;

type LoadedTask = PreparedTask & {
  readonly resumed?: ResumeSummary | undefined;
  /** Set for a sweep that has run before. */
  readonly repeat?: SweepPlan | undefined;
};

type PlannedOffers = PricedOffers & Pick<Proposal, "controller">;

/** What a draft would run and what it would cost. While the user is typing, it still describes the previous draft. */
export interface Plan {
  readonly file: TaskFile | undefined;
  /** The services for which the task needs credentials that only the CLI has. */
  readonly logins: readonly string[];
  /** The number of runs to pay for. */
  readonly runs: number;
  /** The number of a sweep's trials, with those that have run before. A single run counts as one. */
  readonly trials: number;
  readonly task: LoadedTask | undefined;
  readonly found: FoundOffers | undefined;
  /** The price of one run, in token base units per hour. If the run must wait for a machine, this is the task's rate cap. */
  readonly ratePerHour: bigint | undefined;
  /** The price of one run as the order will have it. For a sweep, that is at the dearest of `candidates`. */
  readonly price: Proposal["price"];
  readonly candidates: Proposal["candidates"];
  /** The controller of a managed run. */
  readonly controller: Proposal["controller"];
  /** Set if only the budget prevents an order: the hourly price on offer, and how many seconds the budget would buy. */
  readonly overBudget: { readonly ratePerHour: bigint; readonly seconds: number } | undefined;
  /** Admits strangers. It is no part of the draft, so it is never stored or shared, and ends when the form closes. */
  readonly trust: RunOptions["trust"];
  readonly setTrust: (trust: RunOptions["trust"]) => void;
  /** False while a change may still alter the price. */
  readonly isCurrent: boolean;
  readonly error: Error | null;
  readonly retry: () => void;
}

/** Asks suitable providers for the price of a draft. The offers are not signed, and reserve no capacity. */
export function usePlan(typed: Draft): Plan {
  const market = useMarket();
  const { links, key } = useConnectionsContext();
  const dekuper = useSupervision()?.dekuper;
  const account = key?.account.address;
  const outcomes = dekuper?.account.access().outcomes;
  const { user } = useUserTrust();
  const [trust, setTrust] = useState<RunOptions["trust"]>();
  const draft = useSettled(typed, PRICING_DEBOUNCE_MS);
  const {
    id,
    file,
    trials = 1,
    mistake,
  } = useMemo(() => ({ id: crypto.randomUUID(), ...tryParseDraft(draft) }), [draft]);
  const logins = file ? loginsOf(file) : [];
  const isUnchecked = [typed, draft].some((one) => describeUncheckedData(one) !== undefined);
  const canLoad = file !== undefined && logins.length === 0 && !isUnchecked;
  const lasting = {
    retry: false,
    gcTime: 0,
    structuralSharing: false,
    placeholderData: keepPreviousData,
  } as const;
  const loaded = useQuery({
    ...lasting,
    queryKey: ["task", id, account, user, trust],
    queryFn: dekuper
      ? async ({ signal }) => ({
          draft,
          trust,
          task: await loadTaskForPlan(dekuper, draft, { trust, signal }),
        })
      : skipToken,
    enabled: canLoad && dekuper !== undefined,
    staleTime: Number.POSITIVE_INFINITY,
  });
  const task = canLoad ? loaded.data?.task : undefined;
  // If all trials are kept, the price is that of running them again.
  const runs = task?.repeat?.trials.filter(({ action }) => action === "launch").length || trials;
  // Nodes measure the connections between them only for an account that has a balance.
  const hasBalance = Boolean(useCommitments().data?.free);
  const request =
    task && toJson([envelopeOf(task.spec), task.sizing, task.choice, task.rateCap, task.budget, user]);
  const managed = loaded.data?.draft.managed && loaded.data.draft;
  const asked = useQuery<PlannedOffers>({
    ...lasting,
    queryKey: [
      "offers",
      request,
      runs,
      account,
      hasBalance && task?.spec.workers !== 1,
      managed && loaded.dataUpdatedAt,
    ],
    queryFn: task
      ? ({ signal }) =>
          managed && dekuper
            ? proposeManagedRun(dekuper, managed, task, signal)
            : priceOffers({ market, links, outcomes, otherKeys: [] }, task, {
                stopped: [],
                trials: runs,
                waits: false,
                signal,
              })
      : skipToken,
    staleTime: PRICE_POLL_INTERVAL_MS,
    refetchInterval: ({ state }) =>
      state.data?.offers.length ? PRICE_POLL_INTERVAL_MS : NO_OFFER_POLL_INTERVAL_MS,
  });
  const found = task && asked.data;
  const budget =
    found?.hires === 0 && found.declined.some(({ exceedsLimit }) => exceedsLimit) ? task?.budget : undefined;
  const { data: unlimited } = useQuery({
    queryKey: ["offers without a budget", request, account],
    queryFn:
      task && budget !== undefined
        ? ({ signal }) =>
            findOffers({ market, links, task: { ...task, budget: undefined }, outcomes, signal })
        : skipToken,
    staleTime: PRICE_POLL_INTERVAL_MS,
  });
  const rate = unlimited?.hires ? totalRateOf(unlimited.offers.slice(0, unlimited.hires)) : undefined;
  const mayWait = found?.declined.some(({ isForNow }) => isForNow);
  const price = found?.hires
    ? found.price
    : task?.rateCap && mayWait
      ? priceAt(task, task.rateCap)
      : undefined;
  const isSame = (["yaml", "sweep", "onlyFailed", "duration", "managed", "isPreselected"] as const).every(
    (part) => loaded.data?.draft[part] === typed[part],
  );
  return {
    file,
    logins,
    runs,
    trials,
    task,
    found,
    controller: found?.controller,
    ratePerHour: price?.ratePerHour,
    price,
    candidates: found?.candidates,
    overBudget:
      task && budget !== undefined && rate !== undefined
        ? { ratePerHour: rate, seconds: affordableSeconds(task.spec, budget, rate) }
        : undefined,
    trust,
    setTrust,
    isCurrent: isSame && loaded.data?.trust === trust && !asked.isPlaceholderData,
    error:
      isUnchecked && isFormEditable(draft) ? null : (mistake ?? loaded.error ?? (found ? null : asked.error)),
    retry: () => void (task ? asked : loaded).refetch(),
  };
}

async function loadTaskForPlan(
  dekuper: Dekuper,
  draft: Draft,
  options: Pick<RunOptions, "trust" | "signal">,
): Promise<LoadedTask> {
  const submissions = submissionsOf(draft, options);
  const [first] = submissions;
  if (draft.resume === undefined) {
    const task = await first.load(dekuper.account.access(), undefined);
    const proposal = await proposeRepeat(dekuper, submissions, { ...options, onlyFailed: draft.onlyFailed });
    return { ...task, repeat: proposal?.sweep };
  }
  const { task, resume } = await dekuper.propose(first, { ...options, resume: draft.resume });
  return { ...task, resumed: resume };
}

/** Finds providers for a run and its controller. A short balance is no error here, because the Run button asks for money. */
async function proposeManagedRun(
  dekuper: Dekuper,
  draft: Draft,
  task: PreparedTask,
  signal: AbortSignal,
): Promise<PlannedOffers> {
  // The SDK reports all problems in one error, which would be too long for this field.
  if (task.budget === undefined)
    throw new DekuperError("USAGE", "A managed run needs a budget.", { details: { field: "budget" } });
  const submissions = submissionsOf(draft, { trust: task.choice?.trust, signal });
  const first = draft.resume ? submissions[0] : { ...submissions[0], load: async () => task };
  const proposal = await dekuper.propose(first, { ...runOptionsOf(draft), signal }, submissions.length);
  const { problem, offers, controller } = proposal;
  if (problem && problem.code !== "LAUNCH_REFUSED" && offers.length > 0 && !controller) throw problem;
  return proposal;
}

function tryParseDraft(draft: Draft): { file?: TaskFile; trials?: number; mistake?: Error } {
  try {
    return { file: taskFileOf(draft), trials: trialsOf(sweepsOf(draft)).length };
  } catch (error) {
    return { mistake: error as Error };
  }
}
