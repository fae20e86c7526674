import {
  type BundleInfo,
  type Digest,
  type EndReason,
  HOLD_SECONDS,
  type Member,
  type Outcome,
  type RequestOf,
  type ResultStatement,
  type RunStatus,
  resultDigest,
  specDigest,
  type TaskSpec,
} from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import type { Parts } from "./bundles.ts";
import type { Chain, Lease } from "./chain.ts";
import { TaskKey } from "./stand-ins.ts";
import { short, type World } from "./world.ts";

/** How long a hired node waits for its pods, for the key, and for the key after its consumer has promised it. In seconds. */
const [START_SECONDS, KEY_SECONDS, PROMISE_SECONDS] = [600, 45, 20];

/** How long a node believes that its consumer has another job, in seconds. */
const NEXT_JOB_SECONDS = 20;

/** A command that is stopped before this step has written no file. */
export const FILE_STEP = 10;

/** The content of a checkpoint. `savedAt` is Unix time, and stays when another provider restores it. */
export interface Saved {
  readonly step: number;
  readonly savedAt: number;
}

/** The content of the only file in a result. */
export interface Output {
  readonly taskId: Hex;
  readonly round: number;
}

export interface PodObserver {
  onStarted(pod: Pod): void;
  onSaved(digest: Digest, saved: Saved): void;
  onEnded(pod: Pod, outcome: Outcome): void;
  onAcknowledged?(pod: Pod, digest: Digest): void;
}

/** What a pod needs of its provider. */
export interface Site {
  readonly world: World;
  readonly chain: Chain;
  readonly parts: Parts;
  readonly observer: PodObserver;
  readonly address: Address;
  readonly name: string;
  readonly drainAt: number | undefined;
  /** When it last did not answer, Unix time. */
  readonly silentAt: number;
  /** True while it starts no command. */
  readonly isStalled: boolean;
}

type HandOver = Pick<RequestOf<"start">, "key" | "salt" | "spec" | "inputs" | "checkpoint" | "note">;

/** A task whose key the node has, and what its command has done. */
interface Round {
  readonly number: number;
  readonly key: TaskKey;
  readonly spec: TaskSpec;
  readonly sealedSpec: Digest;
  readonly inputs: Digest;
  readonly extendedBefore: number;
  attempt: number;
  startedAt?: number;
  step: number;
  /** What CHECKPOINT_DIR holds, and the node's last copy of it. */
  saved?: Saved | undefined;
  checkpoint?: BundleInfo;
  result?: NonNullable<RunStatus["result"]>;
}

export function openTask(parts: Parts, { key: seed, salt, spec }: HandOver): Pick<Round, "key" | "spec"> {
  const key = new TaskKey(Buffer.from(seed.slice(2), "hex"), salt);
  return { key, spec: parts.open<TaskSpec>(key, spec) };
}

/**
 * A model of one lease at its node, after `oracle/src/leases/plan`. Its command takes one step a second until it has `STEPS`. It saves
 * every `SAVES` steps, and after its first save also when it is told to end. Each further job of the lease is another `Pod`.
 */
export class Pod {
  readonly taskId: Hex;
  readonly consumer: Address;
  readonly site: Site;
  /** The jobs that the lease has run before this one. */
  readonly earlier: readonly Pod[];
  round: Round | undefined;
  /** When its consumer last said that it has another job, and since when the machine is held for it. Both in Unix time. */
  wantedAt = 0;
  handOver: RunStatus["handOver"];
  left: RunStatus["left"];
  note: string | undefined;
  keepsUntil: number | undefined;
  pause: { readonly until: number; readonly isFinal: boolean } | undefined;
  /** Set once the commands must end. */
  stopped: { readonly why?: EndReason | undefined } | undefined;
  /** For a replica, the other seats' leases, as its consumer last named them. */
  members: readonly Member[] = [];
  /** Answers at a port of its command. */
  listener: ((request: string) => Promise<string>) | undefined;
  /** When its consumer last said that the key is coming, Unix time. */
  keyPromisedAt = 0;
  /** The digests of the results of all its rounds. */
  readonly #results: Digest[] = [];
  #at = 0;

  constructor(site: Site, taskId: Hex, consumer: Address, earlier: readonly Pod[] = []) {
    [this.site, this.taskId, this.consumer, this.earlier] = [site, taskId, consumer, earlier];
  }

  get job(): number {
    return this.earlier.length + 1;
  }

  get lease(): Lease | undefined {
    const lease = this.site.chain.leases.get(this.taskId);
    return lease?.node === this.site.address ? lease : undefined;
  }

  get isOver(): boolean {
    return (this.round?.result ?? this.left) !== undefined;
  }

  get isWorking(): boolean {
    return this.round?.startedAt !== undefined && !this.isOver && this.pause === undefined;
  }

  /** Begins the first round, or the next one. Throws if the spec or the checkpoint has not arrived. */
  take(handOver: HandOver): void {
    const { parts } = this.site;
    const { inputs = zeroHash, checkpoint } = handOver;
    const { key, spec } = openTask(parts, handOver);
    const saved = checkpoint && parts.readBundle<Saved>(key, checkpoint);
    const number = (this.round?.number ?? this.earlier.length) + 1;
    const { world } = this.site;
    if (number === 1 && world.now > (this.lease?.orderedAt ?? world.now) + KEY_SECONDS + PROMISE_SECONDS)
      world.reached.add("key after a slow chain");
    const extendedBefore = number === 1 ? 0 : (this.lease?.extendedSeconds ?? 0);
    const sealedSpec = handOver.spec;
    this.round = {
      number,
      key,
      spec,
      sealedSpec,
      inputs,
      extendedBefore,
      attempt: 0,
      step: saved?.step ?? 0,
      saved,
    };
    this.note = handOver.note;
    this.keepsUntil = undefined;
  }

  hold(seconds: number, isFinal: boolean): void {
    if (this.round?.startedAt === undefined || this.isOver) return;
    if (this.pause === undefined && seconds === 0) return;
    if (this.pause === undefined) {
      this.#note("pauses");
      this.#save(this.round, true);
    }
    this.pause = { until: this.site.world.now + seconds, isFinal: isFinal && this.pause !== undefined };
  }

  /** Ends a command that has no steps of its own. */
  exit(): void {
    if (this.round && this.lease && !this.isOver) this.#end(this.round, this.lease, "Success");
  }

  /** Stops waiting for another run. */
  release(): void {
    this.keepsUntil = undefined;
    if (!this.handOver?.isTaken) this.handOver = undefined;
  }

  leave(reason: string): void {
    this.release();
    if (this.isOver) return;
    this.left = { reason };
    this.site.world.reached.add(`left for ${reason}`);
    this.#note(`ends without a result: ${reason}`);
  }

  /** Catches up with the time. With `mayClaim`, it also sends its last transaction if that is due. */
  advance(mayClaim: boolean): void {
    const { lease, round, site } = this;
    const { now } = site.world;
    if (lease === undefined || lease.stage === "over" || this.handOver?.isTaken) return;
    const isDrained = now >= (site.drainAt ?? Number.POSITIVE_INFINITY);
    if (this.isOver) {
      if (isDrained || now >= Math.min(this.keepsUntil ?? 0, lease.endsAt)) this.release();
      if (this.keepsUntil !== undefined || !mayClaim) return;
      site.chain.complete(
        lease,
        [...this.earlier, this].flatMap((job) => job.#results),
      );
      return;
    }
    if (isDrained) this.stopped ??= { why: { reason: "drained", by: "node" } };
    if (now >= lease.endsAt) this.stopped ??= {};
    if (round?.startedAt !== undefined) this.#work(round, lease);
    else if (this.stopped !== undefined) this.leave("stopped");
    else if (round !== undefined && !site.isStalled) {
      [round.startedAt, round.attempt, this.#at] = [now, 1, now];
      this.#note(`starts round ${round.number} at step ${round.step}, for ${round.spec.duration} s`);
      site.observer.onStarted(this);
    } else if (now >= lease.orderedAt + START_SECONDS) this.leave(round ? "not-started" : "no-key");
    else if (!round && now >= Math.max(lease.orderedAt + KEY_SECONDS, this.keyPromisedAt + PROMISE_SECONDS))
      this.leave("no-key");
  }

  status(): RunStatus {
    const { round, lease, isOver, left, keepsUntil, handOver, pause, site } = this;
    const isStarted = round?.startedAt !== undefined;
    return {
      phase: isOver ? "over" : isStarted ? "running" : round && lease ? "starting" : "waiting",
      attempt: round?.attempt ?? 0,
      workers: [this.isWorking ? "running" : isStarted ? "ended" : "waiting"],
      startedAt: round?.startedAt,
      extendedSeconds: lease?.extendedSeconds || undefined,
      drainAt: isOver ? undefined : site.drainAt,
      checkpoint: round?.checkpoint,
      result: round?.result,
      ...(this.job > 1 ? { job: this.job } : round && round.number > 1 && { round: round.number }),
      attempts: round?.startedAt === undefined ? undefined : [{ attempt: 1, from: round.startedAt }],
      pause: pause && !isOver ? { isSaved: true } : undefined,
      ...(this.stopped?.why && { ended: this.stopped.why }),
      left,
      ...(handOver ? { handOver } : { keepsUntil }),
    };
  }

  #work(round: Round, lease: Lease): void {
    const { now } = this.site.world;
    const { duration, env } = round.spec;
    const [steps, saves] = [Number(env.STEPS), Number(env.SAVES)];
    const before = round.step;
    if (this.pause === undefined) round.step = Math.min(steps, before + now - this.#at);
    this.#at = now;
    if (Math.floor(round.step / saves) > Math.floor(before / saves)) this.#save(round, false);
    if (this.pause?.isFinal && now >= this.pause.until) this.stopped ??= { why: { reason: "moved" } };
    const limit = (round.startedAt ?? 0) + duration + lease.extendedSeconds - round.extendedBefore;
    if (this.stopped !== undefined) this.#end(round, lease, "Stopped");
    else if (this.pause !== undefined) {
      if (now < this.pause.until) return;
      this.pause = undefined;
      round.attempt++;
      this.#note("ends its pause");
    } else if (round.step >= steps) this.#end(round, lease, "Success");
    else if (now >= limit) this.#end(round, lease, "TimeLimit");
  }

  #save(round: Round, isLast: boolean): void {
    const { parts, world, observer } = this.site;
    if (isLast && round.saved === undefined) return;
    if (round.saved?.step !== round.step) round.saved = { step: round.step, savedAt: world.now };
    const digest = parts.writeBundle(round.key, "state", round.saved);
    round.checkpoint = { digest, size: 1_000, takenAt: world.now };
    observer.onSaved(digest, round.saved);
  }

  #end(round: Round, lease: Lease, outcome: Outcome): void {
    const { world, parts, address, observer } = this.site;
    const { key, spec, inputs, number, startedAt = 0, step } = round;
    this.#save(round, true);
    const output: Output = { taskId: this.taskId, round: number };
    const delivery = parts.writeBundle(
      key,
      "result",
      step >= FILE_STEP || outcome !== "Stopped" ? output : undefined,
    );
    const statement: ResultStatement = {
      ...{ taskId: this.taskId, index: 0, outcome, exitCode: 0, startedAt, endedAt: world.now },
      ...{ image: zeroHash, spec: specDigest(spec), inputs, delivery },
    };
    round.result = { statement, signature: address, deliveryBytes: 1_000 };
    this.#results.push(resultDigest(statement));
    if (this.stopped === undefined) this.#waitForRun(round, lease);
    this.#note(`ends at step ${step}: ${outcome} ${this.stopped?.why?.reason ?? ""}`);
    observer.onEnded(this, outcome);
  }

  #waitForRun({ spec, number }: Round, { endsAt }: Lease): void {
    const { now } = this.site.world;
    if (spec.keep !== undefined) this.keepsUntil = Math.min(now + spec.keep, endsAt);
    else if (number === this.job && now < this.wantedAt + NEXT_JOB_SECONDS) {
      this.keepsUntil = now + HOLD_SECONDS;
      this.handOver = { at: now, endsAt, isTaken: false };
    }
  }

  #note(words: string): void {
    this.site.world.note(`${this.site.name}: ${short(this.taskId)} ${words}`);
  }
}
