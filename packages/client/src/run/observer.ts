import type { RunStatus } from "@dekuper/protocol";
import type { Hex } from "viem";
import { RunWatch } from "../lease/watch/run-watch.ts";
import type { RunEvent, RunWatchOptions } from "../lease/watch/watch-options.ts";
import { END_RULES, kindOfReason } from "../model/ends.ts";
import { type KnownRun, leaseKey } from "../model/run.ts";
import type { Account } from "./account.ts";
import type { SupervisorEvent } from "./events.ts";
import type { HealthReporter } from "./health/health-reporter.ts";
import { hasNextJob } from "./machines/held-machines.ts";
import { hasRemoteController } from "./managed/control.ts";
import { encryptNote } from "./note.ts";
import { type Phase, type RunRecord, runOf, stopRequestOf } from "./record.ts";
import { copiesOf } from "./saved-work.ts";
import { unassignSites } from "./steps/relocate.ts";
import { dropSupersededCheckpoints } from "./superseded.ts";
import { withVerdict } from "./verdicts.ts";
import { POLL_INTERVAL_MS } from "./waiting.ts";

/** Keeps a `RunWatch` in sync with a run's record, and forwards its events. Each byte of a log is forwarded only once. */
export class RunObserver {
  watch: RunWatch | undefined;
  readonly #account: Account;
  readonly #id: Hex;
  readonly #health: HealthReporter;
  readonly #onEvent: (event: SupervisorEvent) => Promise<void>;
  /** The offset up to which the current lease's log has been forwarded, by rank. */
  readonly #logEnds = new Map<number, number>();
  #phase: Phase | undefined;
  #record: RunRecord | undefined;
  #saved: RunRecord["saved"];
  #hasDroppedResumed = false;
  /** True if this program knew of the run before it ended, and has not yet seen the providers report that end. */
  #owesLog: boolean;

  /** `isNew` is true if this program submitted the run. */
  constructor(
    account: Account,
    id: Hex,
    health: HealthReporter,
    onEvent: (event: SupervisorEvent) => Promise<void>,
    isNew = false,
  ) {
    this.#account = account;
    this.#id = id;
    this.#health = health;
    this.#onEvent = onEvent;
    this.#owesLog = isNew;
  }

  async tellPhase({ phase }: RunRecord): Promise<void> {
    if (phase === this.#phase) return;
    this.#phase = phase;
    await this.#onEvent({ kind: "phase", phase });
  }

  /** Watches the run as its supervisor, which includes copying snapshots and giving up on lost providers. */
  async supervise(record: RunRecord, signal: AbortSignal): Promise<void> {
    const account = this.#account;
    const onStop: RunWatchOptions["onStop"] = async (lease, why) => {
      const kind = kindOfReason(why) ?? "stopped";
      const now = await account.load(this.#id);
      const own = now.run?.leases.filter((one) => leaseKey(one) === leaseKey(lease)) ?? [];
      if (
        now.run === undefined ||
        END_RULES[kind].next !== "replace" ||
        stopRequestOf(now) ||
        now.vacancies[leaseKey(lease)]
      )
        return;
      const update = (change: (record: RunRecord) => RunRecord) => account.update(this.#id, change);
      await unassignSites({ account, access: account.access(now.consumer), update }, now.run, own, {
        kind,
        isNews: true,
      });
    };
    const onEnd: RunWatchOptions["onEnd"] = async (end) => {
      if (end.status?.handOver) return; // the lease goes on
      // A full disk must not hold up the run. The record's vacancies and the chain then stand in for the verdict.
      await account.update(this.#id, (now) => withVerdict(now, end, account.now())).catch(() => undefined);
    };
    while (this.#hasMissed(record) && !(await this.lookOn(record, signal)))
      await this.wait(POLL_INTERVAL_MS, signal);
    this.#saved = record.saved;
    this.#owesLog = false;
    this.#health.refresh(record);
    this.#record = record;
    const hasNext = () => hasNextJob(account, this.#record ?? record);
    const rights = { mayStop: record.run !== undefined, onStop, onEnd, hasNext };
    await this.#sync(record, signal, rights, true, async (event) => {
      if (event.kind === "status") await this.#noteSaved(event.sites);
      if (event.kind === "notice") this.#health.log(event.words);
      if (event.kind === "notice" && event.notice === "money-short")
        this.#health.notifySoon({ event: event.notice, words: event.words });
      if (event.kind === "notice" && (event.notice === "alert" || event.notice === "alert-cleared"))
        this.#health.notifySoon({ event: event.notice, words: event.words, alert: event.alert });
      if (event.kind === "checkpoint")
        this.#hasDroppedResumed ||= await dropSupersededCheckpoints(account, record);
    });
  }

  /** Watches a run that another process supervises. Returns true when there is nothing more to see. */
  async lookOn(record: RunRecord, signal: AbortSignal): Promise<boolean> {
    await this.tellPhase(record);
    this.#health.relay(record);
    this.#owesLog ||= record.end === undefined;
    await this.#sync(record, signal, { mayStop: false }, this.#account.host.files.arePrivate === true);
    const { watch } = this;
    if (record.end === undefined || watch === undefined) return record.end !== undefined;
    const isTakenOver = watch.sites.some(
      ({ status }) => status !== undefined && status.round !== watch.run.round,
    );
    if (!isTakenOver && !watch.sites.every(({ end }) => end !== undefined)) return false;
    this.#owesLog = false;
    await this.#onEvent({ ...(await watch.conclude()), words: record.end.words });
    await this.close();
    return true;
  }

  /** Waits until the watch reports a change, for at most `ms`. */
  wait(ms: number, signal: AbortSignal): Promise<void> {
    return this.watch?.changed(ms) ?? this.#account.host.clock.sleep(ms, signal);
  }

  async close(): Promise<void> {
    const { watch } = this;
    this.watch = undefined;
    await watch?.close();
  }

  /**
   * Tells whether the run ended between two polls and left a log unread. Kept machines are excluded, because their log may
   * already belong to the next run.
   */
  #hasMissed({ end, run }: RunRecord): boolean {
    return this.#owesLog && end?.outcome !== undefined && run?.spec.keep === undefined;
  }

  async #sync(
    record: RunRecord,
    signal: AbortSignal,
    rights: Pick<RunWatchOptions, "mayStop" | "onStop" | "onEnd" | "hasNext">,
    isCopying: boolean,
    onWatched?: (event: RunEvent) => Promise<void>,
  ): Promise<void> {
    // Do not watch a pending order's lease yet, because the order may never be mined.
    const run: KnownRun | undefined = record.pending === undefined ? runOf(record) : record.pending.before;
    if (run === undefined) return;
    if (this.watch !== undefined) return record.pending === undefined ? this.watch.update(run) : undefined;
    if (record.end !== undefined && !this.#hasMissed(record)) return;
    const account = this.#account;
    const { files, clock } = account.host;
    const placed = isCopying ? await assignResultFolder(account, record) : record;
    const { checkpoints, bucket } = isCopying ? copiesOf(account, placed) : {};
    const canOrder = record.run !== undefined;
    const { duties } = this.#health;
    duties.runId = run.taskId;
    this.watch = new RunWatch({
      ...account.access(record.consumer),
      ...rights,
      run,
      clock,
      duties,
      onCopy: (copy) => this.#health.noteCopy(copy),
      signal,
      checkpoints,
      bucket,
      isController: record.controller?.isHere,
      // Without a disk to fall back on, the run was planned to end before its URLs expire.
      bucketExpiresAt: record.managedBucket?.until === undefined ? bucket?.expiresAt : undefined,
      output: isCopying
        ? await files
            .output(placed)
            .catch((error: unknown) => void duties.failed({ type: "output-copy" }, error, true))
        : undefined,
      noteFor: (own, site) => encryptNote(account, record, own, site),
      canReplace: canOrder,
      canMove: canOrder,
      onEvent: async (event) => {
        if (event.kind === "status") files.onStatus?.(record, event.sites);
        await onWatched?.(event);
        if (event.kind === "replaced" && !event.isMoved && hasRemoteController(record) && !rights.mayStop)
          await this.#onEvent({ kind: "message", words: describeReplaced(event), isWarning: false });
        const news = this.#newsIn(event);
        if (news !== undefined) await this.#onEvent(news);
      },
    });
  }

  /** Drops log bytes that were already forwarded, since a new watch reads the logs from the beginning. */
  #newsIn(event: RunEvent): RunEvent | undefined {
    if (event.kind === "replaced") {
      const each = event.run.leases[event.site]?.workers ?? 0;
      for (let rank = event.site * each; rank < (event.site + 1) * each; rank++) this.#logEnds.delete(rank);
    }
    if (event.kind !== "log") return event;
    const { rank, offset, bytes } = event;
    const known = Math.max(0, (this.#logEnds.get(rank) ?? 0) - offset);
    if (known >= bytes.length) return undefined;
    this.#logEnds.set(rank, offset + bytes.length);
    return { ...event, offset: offset + known, bytes: bytes.subarray(known) };
  }

  async #noteSaved(sites: readonly (RunStatus | undefined)[]): Promise<void> {
    const before = this.#saved;
    const hasCheckpoint = before?.hasCheckpoint || sites.some((status) => status?.checkpoint !== undefined);
    const hasFiles = before?.hasFiles || sites.some((status) => status?.output !== undefined);
    if (hasCheckpoint === (before?.hasCheckpoint ?? false) && hasFiles === (before?.hasFiles ?? false))
      return;
    this.#saved = { hasCheckpoint, hasFiles };
    await this.#account
      .update(this.#id, (record) => ({ ...record, saved: this.#saved }))
      .catch(() => undefined); // only a hint for `canResume`, which also asks the provider
  }
}

/** Tells the user that the controller replaced a provider. The controller's own message goes only to its log. */
function describeReplaced({
  run: { former = [], leases },
  site,
}: RunEvent & { readonly kind: "replaced" }): string {
  return `${former.findLast((lease) => lease.site === site)?.provider} was lost. The controller has replaced it by ${leases[site]?.provider}.`;
}

/** Records the default result folder, unless the user has chosen a folder. */
export function assignResultFolder(account: Account, record: RunRecord): Promise<RunRecord> | RunRecord {
  const folder = record.folder ?? account.host.files.defaultFolder?.(record);
  return folder === record.folder
    ? record
    : account.update(record.id, (now) => ({ ...now, folder: now.folder ?? folder }));
}
