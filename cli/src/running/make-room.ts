import type { FoundOffer, NamedRun, PreparedTask } from "@dekuper/client";
import { FEATURES, lowestRateOf } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { endRun } from "./end-run.ts";
import { askProviders, waitForProvider } from "./find-offers.ts";
import { keepingOf } from "./keeping.ts";
import type { Offers } from "./offers.ts";

/** Maximum time to wait for a node's answer, in milliseconds. */
const ASK_MS = 8_000;

/**
 * Returns the offers for a task as they will be once some runs are stopped. If those runs occupy the only providers
 * that fit, it takes these providers' published prices.
 */
export async function offersAfter(
  context: CommandContext,
  task: PreparedTask,
  { stopped, isPatient }: { readonly stopped: readonly NamedRun[]; readonly isPatient: boolean },
): Promise<Offers> {
  const found = await askProviders(context, task, stopped);
  if (found.offers.length > 0) return found;
  const freed = await freedOffers(context, found, stopped);
  if (freed.length === 0) return isPatient ? waitForProvider(context, found) : found;
  const declined = found.declined.filter(({ node }) => !freed.some((offer) => offer.node === node));
  return { ...found, offers: freed, hires: freed.length, declined };
}

async function freedOffers(
  context: CommandContext,
  { task: { spec }, declined }: Offers,
  stopped: readonly NamedRun[],
): Promise<FoundOffer[]> {
  const { market, links } = await context.session();
  const leases = stopped.flatMap((run) => run.leases);
  const busy = declined.filter(({ isForNow }) => isForNow);
  const held = await Promise.all(
    busy.map(async ({ node }) => {
      const lease = leases.find((each) => each.node === node && each.state === "running");
      if (lease === undefined) return false;
      // A node that does not answer will not be free either.
      const signal = AbortSignal.any([context.signal, AbortSignal.timeout(ASK_MS)]);
      const status = links.ask(node, "status", { taskId: lease.taskId, index: lease.index }, signal);
      return status.then(Boolean, () => false);
    }),
  );
  const { providers = 1 } = spec;
  if (!held.includes(true) || busy.length < providers) return [];
  const chosen = [...busy.filter((_, at) => held[at]), ...busy.filter((_, at) => !held[at])];
  const workers = spec.workers / providers;
  const offers = chosen.slice(0, providers).map(async ({ node, provider }): Promise<FoundOffer[]> => {
    const { offer, paid } = await market.node(node);
    if (offer === undefined) return [];
    const ratePerHour = lowestRateOf(offer, spec.resources, workers);
    // Its real offer tells later what it lacks.
    const assumed = { hasImage: false, features: FEATURES };
    return [{ node, provider, region: offer.region, workers, ratePerHour, paid, ...assumed }];
  });
  return (await Promise.all(offers)).flat();
}

/** Stops the runs that a new one replaces, and waits until their output is saved. */
export async function stopReplaced(context: CommandContext, runs: readonly NamedRun[]): Promise<void> {
  if (runs.length === 0) return;
  const ids = runs.map(({ taskId }) => taskId.slice(0, 10));
  context.progress.step(`ending ${ids.join(", ")} and saving the output`);
  const session = await context.session();
  const wereKept = runs.map(({ taskId }) => keepingOf(session, taskId)?.keepsUntil !== undefined);
  await Promise.all(runs.map((run) => endRun(context, run, { reason: "replaced" })));
  context.progress.clear();
  for (const [at, id] of ids.entries())
    context.out.tell(
      wereKept[at]
        ? `Released the machine of run ${id}.`
        : `Stopped run ${id}. \`dekuper fetch ${id}\` brings its output.`,
    );
}
