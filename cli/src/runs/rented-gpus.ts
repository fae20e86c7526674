import type { RunOverview } from "@dekuper/client";
import { gpusOfOffers, gpusOfRun, lookUpGpus } from "@dekuper/client/internal/offers";
import { fetchSpec } from "@dekuper/client/internal/results";
import { workersOfSite } from "@dekuper/protocol";
import { type Session, sessionForConsumer } from "../context/session.ts";

/** The GPUs only label a price, so a silent provider must not hold the command up. */
const SPEC_TIMEOUT_MS = 3_000;

/** Describes the GPUs of each of a run's workers, and in `total` those of all. For a run of another machine, it gets the task from the provider. */
export async function rentedGpusOf(
  session: Session,
  { local, leases, order, consumer }: RunOverview,
): Promise<{
  readonly gpu: string | undefined;
  readonly workers: number;
  readonly total?: string | undefined;
}> {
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
    workers: local?.launched?.leases[site]?.workers ?? workersOfSite(spec),
    gpu:
      local?.launched?.leases[site]?.gpu ??
      (await lookUpGpus(session.market, spec.resources, { node, ratePerHour, workers: workersOfSite(spec) })),
  }));
  const rented = await Promise.all(sites);
  return { gpu: gpusOfOffers(rented), workers: spec.workers, total: gpusOfRun(rented) };
}
