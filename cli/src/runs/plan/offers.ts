import type { Proposal } from "@dekuper/client";
import { shortfallOf } from "@dekuper/client";
import type { Shortfall } from "@dekuper/client/internal/account";
import { type FoundOffer, type FoundOffers, priceAt, totalRateOf } from "@dekuper/client/internal/offers";
import { estimateCopy, formatProviderNames } from "@dekuper/client/internal/runs";
import { sanitizeForDisplay } from "@dekuper/client/internal/tasks";
import { costOf, formatCost } from "@dekuper/protocol";
import { estimateModelSyncs } from "./link-fields.ts";

/** Returns the offers that the run would order, with their total workers and hourly price, or undefined if there are none. */
export function chosenOffersOf({ offers, hires }: FoundOffers) {
  const chosen = offers.slice(0, hires);
  if (chosen.length === 0) return undefined;
  const workers = chosen.reduce((sum, offer) => sum + offer.workers, 0);
  return {
    chosen,
    workers,
    providers: formatProviderNames({ leases: chosen }),
    ratePerHour: totalRateOf(chosen),
  };
}

/** Returns the maximum cost of the run at this rate, and how long the free balance lasts. Amounts in base units. */
export function estimateCostAtRate(
  { ratePerHour }: Pick<FoundOffer, "ratePerHour">,
  { task, account }: Proposal,
) {
  return {
    ...priceAt(task, ratePerHour),
    prepaid: costOf(ratePerHour, task.order.prepaid),
    lastsSeconds: Number((account.free * 3600n) / ratePerHour),
  };
}

/** Returns the plan's line about the part of the maximum cost that is normally not spent. */
export function marginField({ price, token }: Proposal): readonly [string, string | undefined] {
  const margin = price?.margin ? formatCost(price.margin, token) : undefined;
  return ["margin", margin && `${margin} of that is spent only if a provider has to be replaced`];
}

/** Returns the shortfall if the balance would run out before the run, or all trials of a sweep, reach the time limit. */
export function balanceShortfallOf(found: Proposal): Shortfall | undefined {
  const { task, account, trials } = found;
  const hired = found.roles ? found.price : chosenOffersOf(found);
  return hired && shortfallOf(account, { ...task.order, ratePerHour: hired.ratePerHour * BigInt(trials) });
}

/** Returns the task, offers and prices for `dekuper plan --json`. See docs/reference/json.md for the fields. */
export function offersJson(found: Proposal): Record<string, unknown> {
  const { task, offers, declined, account } = found;
  const hired = chosenOffersOf(found);
  const { name, image, resources, workers, minWorkers = workers, duration } = task.spec;
  const cost = hired && estimateCostAtRate((found.roles && found.price) || hired, found);
  const { ratePerHour = null, prepaid = null, lastsSeconds = null } = cost ?? {};
  const { atMost = null, margin = null } = (hired && found.price) ?? {};
  return {
    ratePerHour,
    atMost,
    margin,
    prepaid,
    currency: { symbol: found.token.symbol, decimals: found.token.decimals },
    provider: hired?.chosen[0]?.provider ?? null,
    providers: hired?.chosen.map(({ provider }) => provider) ?? [],
    trust: hired?.chosen[0]?.trust ?? null,
    stranger: found.stranger ?? null,
    gpu: found.gpu ?? null,
    ways: found.ways,
    copy: estimateCopy(hired?.chosen ?? [], found.resume?.bytes) ?? null,
    syncs: estimateModelSyncs(found) ?? null,
    name,
    image,
    resources,
    workers,
    minWorkers,
    duration,
    maxOutputBytes: task.spec.output.maxBytes,
    inputs: task.inputFacts ?? null,
    network: task.spec.network ?? [],
    remoteInputs:
      task.spec.remoteInputs?.map((input) => ({ ...input, from: sanitizeForDisplay(task, input.from) })) ??
      [],
    project: task.project?.name ?? null,
    volumes: task.project?.named.map(({ name, newest }) => ({ name, newest: newest ?? null })) ?? [],
    keep: task.spec.keep ?? null,
    unusedPackageFiles: task.unusedPackageFiles ?? [],
    offers: offers.map(({ hasQueue: _, ...offer }) => ({ ...offer, ...estimateCostAtRate(offer, found) })),
    declined: declined.map(({ parts: _parts, limit: _limit, ...offer }) => offer),
    balance: account.free,
    lastsSeconds,
  };
}
