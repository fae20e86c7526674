import { MAX_RUN_SECONDS, type Member } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import type { LeaseRecord } from "../storage/journal/leases.ts";
import type { LogCapture } from "./log-capture.ts";
import { IDLE_MARGIN_SECONDS, type LogSilence, logSilenceSeconds, secondsUntilIdle } from "./plan/idle.ts";
import type { TaskDataStore } from "./task-data.ts";

export interface IdleWatchDeps {
  readonly taskData: Pick<TaskDataStore, "spec">;
  readonly logs: Pick<LogCapture, "isFollowing" | "lastWrite" | "knownWrite">;
  /** Asks another provider of the run for how many seconds its log has been silent. */
  readonly ask: (lease: LeaseRecord, member: Member, signal: AbortSignal) => Promise<number | undefined>;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "warn">;
  /** Called when a lease may have to stop. */
  readonly onChange: () => void;
}

/** How long another provider's report of a silent log is trusted. It is short because that log may grow at any time. */
const PEER_REPORT_TTL_SECONDS = 10;
/** The delay before trying again after an error, or after a provider could not say how long its log has been silent. */
const RETRY_DELAY_SECONDS = 30;

/** The idle tracking state of one attempt. Times are in Unix seconds. */
interface AttemptIdleState {
  readonly attempt: number;
  /** The task's idle timeout, in seconds. Undefined until the task spec has been read. */
  limit?: number;
  followedSince?: number | undefined;
  /** The seconds of log silence that each other provider last reported, by site, and when the last report arrived. */
  heard?: { readonly at: number; readonly seconds: ReadonlyMap<number, number | undefined> };
  /** The earliest time for the next read of the spec or the next request to the other providers. */
  dueAt: number;
  busy?: Promise<void> | undefined;
}

/** Measures how long the logs of runs with an idle timeout have been silent, on this node and at their other providers. */
export class IdleWatch {
  private readonly deps: IdleWatchDeps;
  private readonly entries = new Map<string, AttemptIdleState>();

  constructor(deps: IdleWatchDeps) {
    this.deps = deps;
  }

  /**
   * Notes whether a lease's logs are streaming, and fetches its idle timeout or the other providers' reports in the
   * background. Call it regularly.
   */
  consider(record: LeaseRecord, seen: LeaseObservation | undefined, signal: AbortSignal): void {
    const { logs, log } = this.deps;
    const name = leaseName(record);
    const { attempt } = record;
    if (!isRunning(record) || seen?.stage !== "running" || seen.attempt !== attempt) {
      this.entries.delete(name);
      return;
    }
    const known = this.entries.get(name);
    const entry: AttemptIdleState = known?.attempt === attempt ? known : { attempt, dueAt: 0 };
    this.entries.set(name, entry);
    if (logs.isFollowing(record, seen.workers)) entry.followedSince ??= this.now();
    else entry.followedSince = undefined;
    if (entry.limit === 0 || this.now() < entry.dueAt) return;
    entry.busy ??= (entry.limit === undefined ? this.read(entry, record) : this.ask(entry, record, signal))
      .catch((error: unknown) => {
        entry.dueAt = this.now() + RETRY_DELAY_SECONDS;
        if (!signal.aborted) log.warn({ lease: name, error: errorFields(error) }, "idle-unknown");
      })
      .finally(() => {
        entry.busy = undefined;
      });
  }

  /** Returns how long the run's logs have been silent, for the planner. Undefined while no command is running. */
  of(record: LeaseRecord): LogSilence | undefined {
    const entry = this.entries.get(leaseName(record));
    if (entry?.limit === undefined || entry.attempt !== record.attempt || !isRunning(record))
      return undefined;
    const { limit, followedSince, heard } = entry;
    const attemptAt = record.attempts?.findLast(({ attempt }) => attempt === record.attempt)?.from;
    const writtenAt = this.deps.logs.knownWrite(record);
    const fresh =
      heard !== undefined && this.now() <= heard.at + PEER_REPORT_TTL_SECONDS ? heard.seconds : undefined;
    const sites = Array.from({ length: record.envelope.providers ?? 1 }, (_, site) => site);
    return {
      limit,
      own: logSilenceSeconds({ followedSince, attemptAt, writtenAt }, this.now()),
      others: sites.filter((site) => site !== (record.site ?? 0)).map((site) => fresh?.get(site)),
    };
  }

  /** Returns how many seconds of log silence to report to the run's other providers. */
  answerFor(record: LeaseRecord): number | undefined {
    // Output that the commands print while shutting down must not keep the other providers running.
    if (record.stopCause === "idle") return MAX_RUN_SECONDS + IDLE_MARGIN_SECONDS;
    const { outcome, endedAt = 0 } = record.result?.statement ?? {};
    return outcome === "Success" ? Math.max(0, this.now() - endedAt) : this.of(record)?.own;
  }

  async settled(): Promise<void> {
    await Promise.all([...this.entries.values()].map(({ busy }) => busy));
  }

  /** Reads the idle timeout from the task spec, and the time of the last log line from the disk. */
  private async read(entry: AttemptIdleState, record: LeaseRecord): Promise<void> {
    if (record.key === undefined) return;
    const { idle } = await this.deps.taskData.spec(record, record.key);
    await this.deps.logs.lastWrite(record, record.envelope.workers);
    entry.limit = idle;
  }

  /**
   * Once the local log is idle, asks the other providers about their logs, and schedules the next request for when all
   * could be idle.
   */
  private async ask(entry: AttemptIdleState, record: LeaseRecord, signal: AbortSignal): Promise<void> {
    const { limit = 0, own } = this.of(record) ?? {};
    const { members = [], envelope } = record;
    if (envelope.group !== undefined) return; // a replica has only its own log
    if (members.length === 0 || secondsUntilIdle(limit, own) > 0) return;
    const answers = await Promise.all(
      members.map(async (member) => [member.site, await this.deps.ask(record, member, signal)] as const),
    );
    entry.heard = { at: this.now(), seconds: new Map(answers) };
    const waits = answers.map(([, seconds]) =>
      seconds === undefined ? RETRY_DELAY_SECONDS : secondsUntilIdle(limit, seconds),
    );
    entry.dueAt = this.now() + Math.max(1, ...waits);
    this.deps.onChange();
  }

  private now(): number {
    return Math.floor(this.deps.clock.now() / 1000);
  }
}

/** Tells whether the commands have begun, and nobody has told them to end. */
const isRunning = ({ steps, pause, stopCause, run, left }: LeaseRecord): boolean =>
  steps.has("started") && (pause?.sentAt ?? stopCause ?? run ?? left) === undefined;
