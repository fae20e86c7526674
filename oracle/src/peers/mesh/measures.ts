import { type AnswerOf, isDekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Clock } from "../../base/clock.ts";
import { sanitizeText } from "../../base/log.ts";
import type { NodeDirectory } from "../directory.ts";
import type { MeshRelay } from "./relay.ts";

type MeasureResponse = AnswerOf<"measure">;

export interface BandwidthMeterDeps {
  readonly relay: Pick<MeshRelay, "measure">;
  /** The other nodes of the market. */
  readonly nodes: Pick<NodeDirectory, "lookUp" | "all">;
  readonly node: Address;
  readonly clock: Clock;
}

/** How long to cache a successful measurement, and a failed one, in milliseconds. */
const SUCCESS_TTL_MS = 10 * 60_000;
const FAILURE_TTL_MS = 30_000;
/** Maximum number of queued measurements. They run one at a time and take a few seconds each. */
const MAX_QUEUED_MEASUREMENTS = 8;
/** The delay before the next background measurement, after a success and after a failure. */
const MEASURE_INTERVAL_MS = 6 * 3_600_000;
const RETRY_INTERVAL_MS = 5 * 60_000;
/** The reported upload rate is the highest one measured within this window. */
const UPLOAD_RATE_WINDOW_MS = 24 * 3_600_000;

/**
 * Measures bandwidth and latency to the mesh relays of other nodes. It only dials addresses from the node registry, never
 * addresses supplied by a consumer.
 */
export class BandwidthMeter {
  private readonly deps: BandwidthMeterDeps;
  private readonly known = new Map<
    Address,
    { readonly until: number; readonly answer: Promise<MeasureResponse> }
  >();
  private uploads: readonly { readonly at: number; readonly bytesPerSecond: number }[] = [];
  private turn: Promise<unknown> = Promise.resolve();
  private waiting = 0;

  constructor(deps: BandwidthMeterDeps) {
    this.deps = deps;
  }

  /** The highest upload rate to another node measured in the last 24 hours, in bytes per second. */
  get upload(): number | undefined {
    const since = this.deps.clock.now() - UPLOAD_RATE_WINDOW_MS;
    const rates = this.uploads.filter(({ at }) => at > since).map(({ bytesPerSecond }) => bytesPerSecond);
    return Math.round(Math.max(0, ...rates)) || undefined;
  }

  /** Measures the connection to a node, or returns a cached result that is at most 10 minutes old. */
  async to(node: Address): Promise<MeasureResponse> {
    const { clock, nodes } = this.deps;
    const { links } = (await nodes.lookUp(node)) ?? {};
    const now = clock.now();
    for (const [other, { until }] of this.known) if (until <= now) this.known.delete(other);
    const known = this.known.get(node);
    if (known !== undefined) return known.answer;
    if (links === undefined) return noRouteRefusal(node, "it has announced no door");
    if (links.door.length === 0) return noRouteRefusal(node, "it can only dial others");
    if (this.waiting >= MAX_QUEUED_MEASUREMENTS) return { refused: { reason: "busy-measuring" } };
    const answer = this.queue(() => this.measure(node, links.door));
    this.known.set(node, { until: now + SUCCESS_TTL_MS, answer });
    return answer;
  }

  /** Measures the connection to a random node from time to time, so that the node knows its own upload rate. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, nodes, node: self } = this.deps;
    while (!signal.aborted) {
      const others = nodes.all().filter(({ node, links }) => node !== self && links?.door.length);
      const other = others[Math.floor(Math.random() * others.length)];
      const answer = other && (await this.to(other.node));
      await clock.sleep(
        answer !== undefined && "bytesPerSecond" in answer && answer.bytesPerSecond > 0
          ? MEASURE_INTERVAL_MS
          : RETRY_INTERVAL_MS,
        signal,
      );
    }
  }

  private async queue(work: () => Promise<MeasureResponse>): Promise<MeasureResponse> {
    this.waiting++;
    const mine = this.turn.then(work).finally(() => {
      this.waiting--;
    });
    this.turn = mine.catch(() => undefined);
    return mine;
  }

  private async measure(node: Address, door: readonly string[]): Promise<MeasureResponse> {
    const { clock } = this.deps;
    try {
      const { bytesPerSecond, uploadBytesPerSecond, roundTripMs } = await this.deps.relay.measure(door);
      const since = clock.now() - UPLOAD_RATE_WINDOW_MS;
      const now = { at: clock.now(), bytesPerSecond: uploadBytesPerSecond ?? bytesPerSecond };
      this.uploads = [...this.uploads.filter(({ at }) => at > since), now];
      if (bytesPerSecond === 0) this.known.delete(node);
      return { bytesPerSecond: Math.round(bytesPerSecond), roundTripMs: Math.ceil(roundTripMs) };
    } catch (error) {
      if (!isDekuperError(error)) throw error;
      const answer = noRouteRefusal(node, error.message);
      this.known.set(node, { until: clock.now() + FAILURE_TTL_MS, answer: Promise.resolve(answer) });
      return answer;
    }
  }
}

function noRouteRefusal(node: Address, why: string): MeasureResponse {
  return {
    refused: { reason: "no-direct-way", needs: node, has: sanitizeText(why) },
  };
}
