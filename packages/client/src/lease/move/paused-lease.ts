import { DekuperError, MAX_PAUSE_SECONDS, type RunStatus } from "@dekuper/protocol";
import { within } from "../../base/clock.ts";
import { poll, retry } from "../../base/polling.ts";
import { describeEnd, isHandedOn } from "../../model/end-messages.ts";
import type { LeaseAt } from "../../model/run.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { isCut } from "../../transport/retries.ts";
import { askStatus, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";

/** A node ends the pause if its client is silent for this long, in seconds. */
const SILENCE_SECONDS = 60;
const RENEW_MS = 15_000;
const POLL_MS = 100;

/** Asks for a lease's status, and waits out a short break of the connection. */
export function patientStatus(
  links: Pick<PeerConnections, "ask">,
  lease: LeaseAt,
  signal?: AbortSignal,
): Promise<RunStatus> {
  const pace = { everyMs: 1_000, forMs: SILENCE_SECONDS * 500, mayPass: isCut, signal };
  return retry(() => askStatus(links, lease, signal), pace);
}

/** Throws `WRONG_STATE` if a lease's work is over, or if its consumer has stopped it. */
export function requireUnfinished(status: RunStatus): void {
  if (
    isHandedOn(status) ||
    (status.phase !== "over" && status.phase !== "ending" && status.ended === undefined)
  )
    return;
  throw new DekuperError(
    "WRONG_STATE",
    status.phase === "over" ? `The run is over. ${describeEnd(status)}` : "The run is ending.",
  );
}

/** The lease that a run leaves. Its commands rest for as long as this client says so. */
export class PausedLease {
  private readonly links: Pick<PeerConnections, "ask">;
  private readonly lease: LeaseAt;
  private timer: ReturnType<typeof setInterval> | undefined;
  /** Requests go one after the other, so that no renewal overtakes the end of the pause. */
  private asking: Promise<unknown> = Promise.resolve();
  private isFinal = false;

  constructor(links: Pick<PeerConnections, "ask">, lease: LeaseAt) {
    this.links = links;
    this.lease = lease;
  }

  /** Has the commands save and end. Returns the status that names what they left. `seconds`: time to copy that. */
  async save(seconds: number, signal?: AbortSignal): Promise<RunStatus> {
    this.timer = setInterval(() => this.ask(SILENCE_SECONDS).catch(() => undefined), RENEW_MS);
    let first: RunStatus | undefined = await this.ask(SILENCE_SECONDS);
    const look = async () => {
      const status = first ?? (await patientStatus(this.links, this.lease, signal));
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

  /** From now on, the commands start again only after `resume`. Throws if they have run since `saved`, as when this machine slept. */
  async commit(saved: RunStatus): Promise<void> {
    this.isFinal = true;
    const status = await this.ask(SILENCE_SECONDS);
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
    const { node, taskId, index } = this.lease;
    const request = { taskId, index, seconds, isFinal: this.isFinal };
    const asked = this.asking.then(() => this.links.ask(node, "pause", request, within(REQUEST_TIMEOUT_MS)));
    this.asking = asked.catch(() => undefined);
    return asked;
  }
}

const isSaved = ({ phase, pause }: RunStatus): boolean => phase === "over" || pause?.isSaved === true;
