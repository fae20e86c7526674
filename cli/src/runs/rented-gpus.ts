import type { RunOverview } from "@dekuper/client";
import { gpusOfOffers, lookUpGpus } from "@dekuper/client/internal/offers";
import { fetchSpec } from "@dekuper/client/internal/results";
import { workersOfSite } from "@dekuper/protocol";
import { type Session, sessionForConsumer } from "../context/session.ts";

/** The GPUs only label a price, so a silent provider must not hold the command up. */
const SPEC_TIMEOUT_MS = 3_000;

/** Describes the GPUs of each of a run's workers. For a run of another machine, it gets the task from the provider. */
export async function rentedGpusOf(
  session: Session,
  { local, leases, order, consumer }: RunOverview,
): Promise<{ readonly gpu: string | undefined; readonly workers: number }> {
  const [lease] = leases;
  const signal = AbortSignal.timeout(SPEC_TIMEOUT_MS);
  const spec =
    local?.launched?.spec ??
    (lease &&
      (await fetchSpec({ ...sessionForConsumer(session, consumer), lease, order, signal }).catch(
        () => undefined,
      )));
  if (spec === undefined) return { gpu: undefined, workers: 1 };
  const sites = leases.map(async ({ node, ratePerHour }, site) => ({
    gpu:
      local?.launched?.leases[site]?.gpu ??
      (await lookUpGpus(session.market, spec.resources, { node, ratePerHour, workers: workersOfSite(spec) })),
  }));
  return { gpu: gpusOfOffers(await Promise.all(sites)), workers: spec.workers };
}
