/**
 * Makes a supervisor's troubles visible: as events, at the webhook, and in the record, because nobody reads the output of a background
 * process. It works in the background, so that a slow webhook or a full disk never delays the work that it reports on.
 */

import { msg, onCommandLine } from "@dekuper/protocol";
import type { Hex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { isLocalDiskFull } from "../../data/sink.ts";
import { Duties, type DutyChange } from "../../lease/duties.ts";
import {
  ConditionNotices,
  isWaitingForDisk,
  repeatsWatchNotice,
} from "../../lease/watch/condition-notices.ts";
import type { SnapshotCopy } from "../../lease/watch/copies.ts";
import { type Condition, describeRecovery, dutyKey, publicCondition } from "../../model/conditions.ts";
import { errorMessageOf } from "../../model/end-messages.ts";
import { worded } from "../../model/stored-message.ts";
import type { RunNotification } from "../../task/webhook.ts";
import type { Account } from "../account.ts";
import type { SupervisorEvent } from "../events.ts";
import { type RunLogEntry, type RunRecord, runOf } from "../record.ts";
import { redactorOf, withoutCredentials } from "../secrets.ts";
import { deliverNotification } from "./notifications.ts";
import { conditionsOf } from "./run-conditions.ts";
import { MAX_LOG_ENTRIES, withLogEntries } from "./run-log.ts";

/** How long a notification about an active run is retried. */
const WEBHOOK_PATIENCE_MS = 900_000;

type News = Pick<RunNotification, "event" | "words" | "condition" | "alert">;
type RecordChange = (record: RunRecord) => RunRecord;

export class HealthReporter {
  readonly duties: Duties;
  readonly #account: Account;
  readonly #id: Hex;
  readonly #emit: (event: SupervisorEvent) => void;
  #notices = new ConditionNotices();
  /** Set while this process supervises the run. Other processes only emit events. */
  #role: "supervisor" | "controller" | undefined;
  #redact = withoutCredentials;
  /** What has yet to be saved, by subject. A newer change replaces an older one, so a full disk cannot make this grow. */
  readonly #unsaved = new Map<string, RecordChange>();
  #entries: RunLogEntry[] = [];
  #saving = Promise.resolve();
  #hasWarned = false;
  #notifying = Promise.resolve();
  #flushed = new AbortController();
  #relayed: readonly Condition[] = [];

  constructor(account: Account, id: Hex, emit: (event: SupervisorEvent) => void) {
    this.#account = account;
    this.#id = id;
    this.#emit = emit;
    this.duties = new Duties(id, account.host.clock, (change) => this.#onChange(change));
  }

  /** Starts saving conditions and calling the webhook. */
  async open(record: RunRecord): Promise<void> {
    this.#redact = await redactorOf(record, this.#account.access(record.consumer).key);
    this.#role = record.controller?.isHere ? "controller" : "supervisor";
    this.#notices = new ConditionNotices();
    this.duties.runId = runOf(record)?.taskId ?? record.id;
    this.duties.inherit(record.conditions ?? []);
  }

  /** Drops what ended with the previous supervisor: its retries, and its copies if they were in a tab's memory or a pod. */
  takeOver({ end, conditions = [] }: RunRecord): void {
    if (end !== undefined) return;
    const areCopiesGone = this.#role === "controller" || this.#account.host.files.arePrivate;
    for (const condition of conditions)
      if (!condition.isFinal) this.#setCondition(dutyKey(condition), undefined);
    this.#change("takeover", (record) => ({
      ...record,
      copies:
        record.copies?.filter(({ kind }) => kind === "bucket" || !areCopiesGone) ??
        (record.foreign ? undefined : []),
    }));
    this.log(`A ${this.#role} is following the run.`);
  }

  log(message: string): void {
    if (this.#role === undefined) return;
    const entry = { at: this.#account.now(), message: this.#redact(message) };
    const entries = [...this.#entries.slice(-MAX_LOG_ENTRIES), entry];
    this.#entries = entries;
    this.#change("log", (record) => withLogEntries(record, entries));
  }

  noteCopy(copy: SnapshotCopy): void {
    if (copy.kind !== "bucket" && !this.#holdsAllCopies) return;
    this.#change(`copy ${copy.site} ${copy.kind}`, ({ copies = [], ...record }) => ({
      ...record,
      copies: [...copies.filter(({ site, kind }) => site !== copy.site || kind !== copy.kind), copy],
    }));
  }

  /** Call it regularly. It repeats a failed save, and forgets the copies of a run that has outgrown a page's memory. */
  refresh({ copies = [] }: RunRecord): void {
    const uploaded = copies.filter(({ kind }) => kind === "bucket");
    if (this.#holdsAllCopies || uploaded.length === copies.length) void this.save();
    else this.#change("copies", (record) => ({ ...record, copies: uploaded }));
  }

  get #holdsAllCopies(): boolean {
    return this.#account.host.files.holdsAllCopies?.(this.#id) ?? true;
  }

  /** Tells the user and the webhook of a change, unless they already know of it. */
  announce(change: DutyChange): void {
    const notice = this.#notices.next(change);
    if (notice === undefined) return;
    const { condition, words } = notice;
    if (!repeatsWatchNotice(notice)) this.#emit(notice);
    if (this.#role === undefined || condition.type === "webhook") return;
    const failure = this.#role === "controller" && isWaitingForDisk(condition) ? "disk-full" : "failing";
    this.notifySoon({
      event: change.kind === "recovered" ? "recovered" : failure,
      words,
      condition: publicCondition(condition),
    });
  }

  /** Announces the conditions that another process or a controller has recorded. */
  relay(record: RunRecord): void {
    const current = conditionsOf(record).filter(({ type }) => type !== "delivery"); // `result` throws that error
    for (const condition of this.#relayed)
      if (!current.some((one) => dutyKey(one) === dutyKey(condition)))
        this.announce({ kind: "withdrawn", condition });
    for (const condition of current) this.announce({ kind: "failing", condition });
    this.#relayed = current;
  }

  /** Queues a notification, which is retried in the background. */
  notifySoon(news: News): void {
    const patience = timeoutSignal(WEBHOOK_PATIENCE_MS, this.#flushed.signal);
    this.#notifying = this.#notifying
      .then(() => this.#post(news, patience))
      .catch((error: unknown) => this.duties.failed({ type: "webhook" }, error, true));
  }

  /** Sends a run's last notification, after those in the queue. */
  async notify(news: News): Promise<void> {
    await this.flush();
    await this.#post(news);
    await this.save();
  }

  /** Writes the pending changes. If that fails, they stay pending until the next call. */
  save(): Promise<void> {
    this.#saving = this.#saving.then(async () => {
      const [changes, entries] = [[...this.#unsaved], this.#entries];
      if (changes.length === 0) return;
      try {
        await this.#account.update(this.#id, (record) =>
          changes.reduce((next, [, change]) => change(next), record),
        );
      } catch (error) {
        return this.#warnOfUnsaved(error);
      }
      for (const [subject, change] of changes)
        if (this.#unsaved.get(subject) === change) this.#unsaved.delete(subject);
      this.#entries = this.#entries.filter((entry) => !entries.includes(entry));
      this.#hasWarned = false;
    });
    return this.#saving;
  }

  /** Gives each queued notification a last try, and saves the pending changes. */
  async flush(): Promise<void> {
    this.#flushed.abort(null);
    await this.#notifying;
    this.#flushed = new AbortController();
    await this.save();
  }

  async close(): Promise<void> {
    await this.flush();
    this.#role = undefined;
  }

  #onChange({ kind, condition: raw }: DutyChange): void {
    const condition = { ...raw, message: this.#redact(raw.message) };
    const { code, message, type } = condition;
    if (kind !== "faltered")
      this.#setCondition(dutyKey(condition), kind === "failing" ? condition : undefined);
    if (kind === "recovered") this.log(describeRecovery(condition));
    else if (kind === "withdrawn") this.log(`Stopped retrying "${type}", which is no longer needed.`);
    else this.log(`${code}: ${message}`);
    this.announce({ kind, condition });
  }

  #setCondition(key: string, condition: Condition | undefined): void {
    this.#change(key, (record) => {
      const others = record.conditions?.filter((one) => dutyKey(one) !== key) ?? [];
      const conditions = condition === undefined ? others : [...others, condition];
      return { ...record, conditions };
    });
  }

  #change(subject: string, change: RecordChange): void {
    if (this.#role === undefined) return;
    this.#unsaved.set(subject, change);
    void this.save();
  }

  #warnOfUnsaved(error: unknown): void {
    if (isLocalDiskFull(error)) return; // the copies and steps that need the disk report it
    const parts = msg`The run's record cannot be saved, so ${onCommandLine("`dekuper show`", "this page")} may be out of date. ${errorMessageOf(error)}`;
    if (!this.#hasWarned) this.#emit({ kind: "message", ...worded(parts), isWarning: true });
    this.#hasWarned = true;
  }

  async #post(news: News, patience?: AbortSignal): Promise<void> {
    const record = await this.#account.load(this.#id);
    const whole = { ...news, name: record.name, taskId: runOf(record)?.taskId ?? record.id };
    this.#emit({ kind: "news", news: whole });
    const url = record.task?.notify && !record.isClosed && (await this.#account.reveal(record)).task?.notify;
    if (url) await deliverNotification(this.duties, url, whole, patience);
  }
}
