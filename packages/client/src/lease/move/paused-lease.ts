import { DekuperError, jobRefOf, MAX_PAUSE_SECONDS, type RunStatus } from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import { poll, retry } from "../../base/polling.ts";
import { describeEnd, isStoppedForMove } from "../../model/end-messages.ts";
import type { NodeLeaseRef } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { isConnectionFailure } from "../../transport/retries.ts";
import { askStatus, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";

/** A node ends the pause if the client does not renew it within this time. */
const PAUSE_TTL_SECONDS = 60;
const RENEW_INTERVAL_MS = 15_000;
const POLL_MS = 100;

/** Requests a lease's status, retrying through brief connection failures. */
export function askStatusWithRetry(
  links: Pick<PeerConnections, "ask">,
  lease: NodeLeaseRef,
  signal?: AbortSignal,
): Promise<RunStatus> {
  const pace = { everyMs: 1_000, forMs: PAUSE_TTL_SECONDS * 500, mayPass: isConnectionFailure, signal };
  return retry(() => askStatus(links, lease, signal), pace);
}

/** Throws `WRONG_STATE` if a lease's work is over, or if its consumer has stopped it. */
export function requireUnfinished(status: RunStatus): void {
  if (
    isStoppedForMove(status) ||
    (status.phase !== "over" && status.phase !== "ending" && status.ended === undefined)
  )
    return;
  throw new DekuperError(
    "WRONG_STATE",
    status.phase === "over" ? `The run is over. ${describeEnd(status)}` : "The run is ending.",
  );
}

/** The lease that a run is moving away from. Its commands stay paused while this client keeps renewing the pause. */
export class PausedLease {
  private readonly links: Pick<PeerConnections, "ask">;
  private readonly lease: NodeLeaseRef;
  private timer: ReturnType<typeof setInterval> | undefined;
  /** Serializes requests, so that a renewal cannot arrive after the request that ends the pause. */
  private asking: Promise<unknown> = Promise.resolve();
  private isFinal = false;

  constructor(links: Pick<PeerConnections, "ask">, lease: NodeLeaseRef) {
    this.links = links;
    this.lease = lease;
  }

  /**
   * Tells the commands to save and exit, and returns the status with their snapshot. `seconds` is the time allowed to copy
   * it.
   */
  async save(seconds: number, signal?: AbortSignal): Promise<RunStatus> {
    this.release();
    // A pause outlasts a few failed renewals. If it expires, the node restarts the commands and the move fails.
    this.timer = setInterval(() => this.ask(PAUSE_TTL_SECONDS).catch(() => undefined), RENEW_INTERVAL_MS);
    let first: RunStatus | undefined = await this.ask(PAUSE_TTL_SECONDS);
    const look = async () => {
      const status = first ?? (await askStatusWithRetry(this.links, this.lease, signal));
      first = undefined;
      requireUnfinished(status);
      return isSaved(status) && status;
    };
    const saved = await poll(look, {
      everyMs: POLL_MS,
      forMs: (MAX_PAUSE_SECONDS + seconds) * 1_000,
      signal,
    });
    if (saved !== undefined) return saved;
    throw new DekuperError("TIMED_OUT", "The provider did not save the run in time.");
  }

  /**
   * Makes the pause final, so that only `resume` restarts the commands. Throws if they have run since `saved`, for example
   * because this machine was asleep.
   */
  async commit(saved: RunStatus): Promise<void> {
    this.isFinal = true;
    const status = await this.ask(PAUSE_TTL_SECONDS);
    requireUnfinished(status);
    if (!isSaved(status) || status.attempt !== saved.attempt)
      throw new DekuperError(
        "TIMED_OUT",
        "The provider heard nothing from this machine for a minute, and ended the pause.",
      );
  }

  async resume(): Promise<void> {
    this.release();
    this.isFinal = false;
    await this.ask(0);
  }

  release(): void {
    clearInterval(this.timer);
  }

  private ask(seconds: number): Promise<RunStatus> {
    const { node } = this.lease;
    const request = { ...jobRefOf(this.lease), seconds, isFinal: this.isFinal };
    const asked = this.asking.then(() =>
      this.links.ask(node, "pause", request, timeoutSignal(REQUEST_TIMEOUT_MS)),
    );
    this.asking = asked.catch(() => undefined); // the caller gets the error
    return asked;
  }
}

const isSaved = ({ phase, pause }: RunStatus): boolean => phase === "over" || pause?.isSaved === true;
