import { allowKinds, DekuperError, msg } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Clock } from "../../base/clock.ts";
import { type EndKind, endRuleOf } from "../../model/ends.ts";
import { type StoredError, storedError } from "../../model/stored-error.ts";
import { type RunRecord, runOf } from "../record.ts";
import { type GroupVerdict, judgeGroup, type Member, SUSPICIOUS_FAILURES } from "./failing-alike.ts";

const FINDING = "failing-alike";
/** The ends that a broken script brings about. */
const CRASHES: readonly EndKind[] = ["failed", "incomplete", "no-gpu"];
/** The ends that say nothing about the script. */
const SILENT_ENDS: readonly EndKind[] = ["lost", "never-started", "silent", "preempted", "preempted-unsaved"];
/** A member that runs for twice as long as the failures did, and this much more, has presumably got past their error. */
const PATIENCE_MS = 120_000;

/** Returns the error with which a run has failed before its first step. Undefined if it got further, or lacked memory. */
export type ReadEarlyFailure = (record: RunRecord) => Promise<string | undefined>;

interface Launched {
  record: RunRecord;
  /** When this process first saw its order, in Unix milliseconds. */
  readonly seenAt: number;
  isRead?: boolean;
  error?: string | undefined;
}

interface Admission {
  /** Undefined if any member may launch. */
  readonly probes: ReadonlySet<Hex> | undefined;
  /** When the members that are still running have been waited for long enough, in Unix milliseconds. */
  readonly until: number;
}

/**
 * Gathers the evidence for `judgeGroup` from the records of one group's members. A verdict holds for the members that were
 * submitted before it, so a repeated sweep is judged anew.
 */
export class FailureGate {
  readonly #clock: Pick<Clock, "now">;
  readonly #read: ReadEarlyFailure;
  readonly #canLaunch: (id: Hex) => boolean;
  readonly #onRead: () => void;
  readonly #revisions = new Map<Hex, number>();
  readonly #waiting = new Map<Hex, RunRecord>();
  readonly #launched = new Map<Hex, Launched>();
  /** The latest final verdict. It has an error if the group is broken. */
  #settled: { readonly at: number; readonly error?: StoredError } = { at: Number.NEGATIVE_INFINITY };
  #cached: Admission | undefined;

  /** `onRead` is called when a member's error has been read, which may change the verdict. */
  constructor(
    clock: Pick<Clock, "now">,
    read: ReadEarlyFailure,
    canLaunch: (id: Hex) => boolean,
    onRead: () => void,
  ) {
    this.#clock = clock;
    this.#read = read;
    this.#canLaunch = canLaunch;
    this.#onRead = onRead;
  }

  /** Takes note of a member's state. Returns true if that, or the time, may have changed which members can launch. */
  note(record: RunRecord): boolean {
    const { id, revision, end, createdAt, isClosed, task } = record;
    if (createdAt <= this.#settled.at || task?.allow?.includes(FINDING)) return false;
    const known = this.#revisions.get(id) ?? -1;
    if (revision <= known) return this.#clock.now() > (this.#cached?.until ?? Number.POSITIVE_INFINITY);
    this.#revisions.set(id, revision);
    const isOrdered = runOf(record) !== undefined;
    if (!isOrdered && end === undefined) {
      const isNews = !this.#waiting.has(id);
      this.#waiting.set(id, record);
      if (!isNews) return false;
      this.#launched.delete(id);
      this.#cached = undefined;
      return false;
    }
    this.#waiting.delete(id);
    const wasProbing = this.#cached?.probes !== undefined;
    this.#cached = undefined;
    const kind = end?.kind;
    const isSilent =
      kind && kind !== "succeeded" && (!endRuleOf(kind).isFailure || SILENT_ENDS.includes(kind));
    if (!isOrdered || isSilent) this.#launched.delete(id);
    // The download may yet show that a success is incomplete.
    else if (end === undefined || CRASHES.includes(end.kind) || (kind === "succeeded" && !isClosed)) {
      const launched = this.#launched.get(id) ?? { record, seenAt: this.#clock.now() };
      this.#launched.set(id, Object.assign(launched, { record }));
    } else this.#settle(1_000 * end.at + 999);
    return wasProbing || end !== undefined;
  }

  /** The only members that may launch now. Undefined if any may. */
  get probes(): ReadonlySet<Hex> | undefined {
    return this.#current().probes;
  }

  /** True if some members have a `refusalOf`. */
  get hasRefusal(): boolean {
    this.#current();
    return this.#settled.error !== undefined;
  }

  /** Returns why a waiting member is not to be launched at all. */
  refusalOf({ createdAt, task }: RunRecord): StoredError | undefined {
    const isRefused = this.hasRefusal && createdAt <= this.#settled.at && !task?.allow?.includes(FINDING);
    return isRefused ? this.#settled.error : undefined;
  }

  /** Returns the members whose end the verdict waits for. */
  awaited(): Hex[] {
    return [...this.#launched].flatMap(([id, { record }]) => (record.isClosed ? [] : id));
  }

  #current(): Admission {
    const { probes = [], until = Number.NEGATIVE_INFINITY } = this.#cached ?? {};
    if (this.#cached === undefined || this.#clock.now() > until || ![...probes].every(this.#canLaunch))
      this.#cached = this.#judge();
    return this.#cached;
  }

  #judge(): Admission {
    const open = { probes: undefined, until: Number.POSITIVE_INFINITY };
    if ([...this.#launched.values()].filter(hasCrashed).length < SUSPICIOUS_FAILURES) return open;
    const waiting = [...this.#waiting.values()];
    const submittedAt = waiting.reduce((first, { createdAt }) => Math.min(first, createdAt), open.until);
    for (const [id, { record }] of this.#launched)
      if (record.end !== undefined && 1_000 * record.end.at < submittedAt) this.#launched.delete(id);
    const launched = [...this.#launched.values()];
    const crashed = launched.filter(hasCrashed);
    if (crashed.length < SUSPICIOUS_FAILURES) return open;
    for (const one of crashed) this.#readError(one);

    const longestMs = 1_000 * Math.max(...crashed.map(({ record }) => record.end?.seconds ?? 0));
    const undecided = launched.filter(({ error }) => error === undefined);
    const until = Math.min(...undecided.map(({ seenAt }) => seenAt)) + 2 * longestMs + PATIENCE_MS;
    if (this.#clock.now() > until) return open;
    if (launched.length - undecided.length < SUSPICIOUS_FAILURES) return { probes: new Set(), until };
    const verdict = judgeGroup(
      launched.map(({ record, error }) => ({ ...memberOf(record), error })),
      waiting.map(memberOf),
      this.#canLaunch,
    );
    if (verdict.kind === "probing") return { probes: verdict.probes, until };
    if (verdict.kind === "broken") this.#settle(this.#clock.now(), brokenError(verdict, waiting[0]));
    if (verdict.kind === "differing") this.#settle(this.#clock.now());
    return open;
  }

  /** The log is read once the run is closed, when it is on this machine. */
  #readError(launched: Launched): void {
    if (launched.isRead || !launched.record.isClosed) return;
    launched.isRead = true;
    void this.#read(launched.record)
      .catch(() => undefined) // a failure that cannot be read is like no other
      .then((error) => {
        launched.error = error;
        this.#cached = undefined;
        if (error === undefined && this.#launched.has(launched.record.id)) this.#settle(this.#clock.now());
        this.#onRead();
      });
  }

  #settle(at: number, error?: StoredError): void {
    if (at < this.#settled.at) return;
    this.#settled = { at, ...(error && { error }) };
    for (const [id, { createdAt }] of this.#waiting) if (createdAt <= at) this.#waiting.delete(id);
    for (const [id, { record }] of this.#launched) if (record.createdAt <= at) this.#launched.delete(id);
  }
}

const hasCrashed = ({ record: { end } }: Launched): boolean =>
  end !== undefined && CRASHES.includes(end.kind);
const memberOf = ({ id, trial }: RunRecord): Member => ({
  id,
  number: trial?.number ?? 0,
  values: trial?.values ?? {},
});

function brokenError(
  { failures, error }: Extract<GroupVerdict, { kind: "broken" }>,
  member: RunRecord | undefined,
): StoredError {
  const members = member?.trial?.kind === "list" ? "jobs" : "trials";
  return storedError(
    new DekuperError(
      "LAUNCH_REFUSED",
      `Not launched, because ${failures} ${members} failed alike before any step: ${error}`,
      {
        details: { kinds: FINDING },
        hint: msg`Fix the cause and submit them again. To launch them all anyway, add ${allowKinds([FINDING])}.`,
      },
    ),
  );
}
