/**
 * For a run that spans several providers, describes the bandwidth between them in the plan, and estimates how often
 * `dekuper.torch` can synchronize a model over the slowest connection.
 */

import type { FoundOffers } from "@dekuper/client/internal/offers";
import type { PreparedTask } from "@dekuper/client/internal/tasks";
import { formatSeconds } from "../../output/format.ts";

/** The size that the plan's examples assume: a transfer of 1 GB, or a model with a billion parameters. */
const EXAMPLE_BYTES_OR_PARAMETERS = 1e9;
/**
 * The bytes per parameter that `dekuper.torch` sends to each other provider in its sparsest model sync and in its final
 * one, and the fraction of the run's time that it aims to spend syncing.
 */
const TORCH_SYNC_COSTS = { bytesPerParameter: 0.046, lastBytesPerParameter: 1, share: 0.04 } as const;

type MultiProviderPlan = Pick<FoundOffers, "ways" | "hires"> & {
  readonly task: Pick<PreparedTask, "spec" | "usesDekuperTorch">;
};

const lowestBandwidth = ({ ways }: MultiProviderPlan): number =>
  Math.min(...ways.map(({ bytesPerSecond }) => bytesPerSecond));

/**
 * The estimated cost of model syncs, per billion parameters because the model's size is unknown before the run. The
 * estimates are null if the bandwidth could not be measured.
 */
interface ModelSyncEstimate {
  readonly share: number;
  readonly secondsPerBillionParameters: number | null;
  /** How many syncs of a billion-parameter model fit into the run's time limit. */
  readonly countForBillionParameters: number | null;
  /** The number of trainable parameters above which syncs are so rare that a single provider is better. */
  readonly mostParameters: number | null;
}

/** Estimates model syncs from the bandwidth between providers. Returns undefined unless the task uses `dekuper.torch`. */
export function estimateModelSyncs(found: MultiProviderPlan): ModelSyncEstimate | undefined {
  if (found.ways.length === 0 || !found.task.usesDekuperTorch) return undefined;
  const rate = lowestBandwidth(found) / (found.hires - 1);
  const [seconds, { duration }] = [
    (TORCH_SYNC_COSTS.bytesPerParameter * EXAMPLE_BYTES_OR_PARAMETERS) / rate,
    found.task.spec,
  ];
  const measured = (value: number) => (rate > 0 ? value : null);
  return {
    share: TORCH_SYNC_COSTS.share,
    secondsPerBillionParameters: measured(seconds),
    countForBillionParameters: measured(Math.floor(duration / seconds)),
    // If the final sync takes half of the time limit, about eleven sparse syncs fit into the other half.
    mostParameters: measured(Math.floor((rate * duration) / 2 / TORCH_SYNC_COSTS.lastBytesPerParameter)),
  };
}

/** Returns the plan's lines about the slowest connection between providers, and the cost of model syncs over it. */
export function bandwidthFields(found: MultiProviderPlan): [string, string][] {
  if (found.ways.length === 0) return [];
  const [rate, syncs] = [lowestBandwidth(found), estimateModelSyncs(found)];
  const delay = Math.max(...found.ways.map(({ roundTripMs }) => roundTripMs));
  const time = (seconds: number): string => formatSeconds(Math.max(1, seconds));
  const link =
    rate === 0
      ? "They reach each other, but were too busy to measure the rate"
      : `${((8 * rate) / 1e6).toFixed(0)} Mbit/s and ${delay} ms between them${syncs ? "" : `; for example, a sync of 1 GB takes ${time(EXAMPLE_BYTES_OR_PARAMETERS / rate)}`}`;
  if (syncs === undefined) return [["links", link]];
  const { share, countForBillionParameters: count, mostParameters: most } = syncs;
  const size = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 2 }).format;
  const words =
    count === null || most === null
      ? `about ${100 * share} % of the time`
      : `up to ${size(count)} with 1B parameters; above ${size(most)}, one provider is better`;
  return [
    ["links", link],
    ["syncs", words],
  ];
}
