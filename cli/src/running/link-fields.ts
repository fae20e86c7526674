import type { FoundOffers, PreparedTask } from "@dekuper/client/internal";
import { formatSeconds } from "../output/format.ts";

/** Size of the exchange, and parameters of the model, that the plan takes as examples. */
const EXAMPLE_SIZE = 1e9;
/** What `dekuper.torch` sends to each other provider in its sparsest sync and in its last, and the share of the time that it aims at. */
const SYNC = { bytesPerParameter: 0.046, lastBytesPerParameter: 1, share: 0.04 } as const;

type Linked = Pick<FoundOffers, "ways" | "hires"> & { readonly task: Pick<PreparedTask, "spec"> };

const slowestOf = ({ ways }: Linked): number => Math.min(...ways.map(({ bytesPerSecond }) => bytesPerSecond));

/** The model's size is known only once it runs. Figures are null if the rate could not be measured. */
interface Syncs {
  readonly share: number;
  readonly secondsPerBillionParameters: number | null;
  /** How many fit into the time limit. */
  readonly countForBillionParameters: number | null;
  /** With more to train, the syncs are so few that one provider is better. */
  readonly mostParameters: number | null;
}

/** Returns what the line allows the syncs of a task with `dekuper.torch`. */
export function syncsOf(found: Linked): Syncs | undefined {
  if (found.ways.length === 0 || !found.task.spec.needs?.includes("torch")) return undefined;
  const rate = slowestOf(found) / (found.hires - 1);
  const [seconds, { duration }] = [(SYNC.bytesPerParameter * EXAMPLE_SIZE) / rate, found.task.spec];
  const measured = (value: number) => (rate > 0 ? value : null);
  return {
    share: SYNC.share,
    secondsPerBillionParameters: measured(seconds),
    countForBillionParameters: measured(Math.floor(duration / seconds)),
    // Half of the time for the last sync leaves room for eleven others.
    mostParameters: measured(Math.floor((rate * duration) / 2 / SYNC.lastBytesPerParameter)),
  };
}

/** Describes the slowest connection between several providers, and what syncs take over it. */
export function linkFields(found: Linked): [string, string][] {
  if (found.ways.length === 0) return [];
  const [rate, syncs] = [slowestOf(found), syncsOf(found)];
  const delay = Math.max(...found.ways.map(({ roundTripMs }) => roundTripMs));
  const time = (seconds: number): string => formatSeconds(Math.max(1, seconds));
  const link =
    rate === 0
      ? "They reach each other, but were too busy to measure the rate"
      : `${((8 * rate) / 1e6).toFixed(0)} Mbit/s and ${delay} ms between them${syncs ? "" : `; for example, a sync of 1 GB takes ${time(EXAMPLE_SIZE / rate)}`}`;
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
