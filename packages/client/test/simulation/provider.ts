import {
  type AnswerOf,
  DekuperError,
  type JobRef,
  type NodeOffer,
  PROTOCOL,
  QUOTE_SECONDS,
  type RequestOf,
  type RunStatus,
  specDigest,
  taskIdOf,
} from "@dekuper/protocol";
import { type Address, type Hex, zeroHash } from "viem";
import type { MarketNode } from "../../src/chain/nodes.ts";
import { address } from "../builders.ts";
import { Parts } from "./bundles.ts";
import type { Chain } from "./chain.ts";
import { IdleLeases } from "./idle-leases.ts";
import { NETWORK } from "./market.ts";
import { openTask, Pod, type PodObserver, type Site } from "./pod.ts";
import type { World } from "./world.ts";

/** Time before a lease's end by which its command must be over, in seconds. */
const LAST_SECONDS = 150;

/** A model of a provider's daemon: its troubles, and its answers to consumers. */
export class Provider implements Site {
  readonly world: World;
  readonly chain: Chain;
  readonly observer: PodObserver;
  readonly address: Address;
  readonly name: string;
  readonly listing: MarketNode;
  readonly parts = new Parts();
  /** The newest job of each lease. */
  readonly pods = new Map<Hex, Pod>();
  /** `away`: it does not answer, but its pods work. `lost`: they are gone too. */
  state: "up" | "away" | "lost" = "up";
  silentAt = 0;
  protocol = PROTOCOL;
  drainAt: number | undefined;
  isStalled = false;
  /** True if only other nodes reach it. */
  isUnreachable = false;
  downloadError: Error | undefined;
  isBusy = false;
  /** True while it answers a request to stop, and keeps working and billing. */
  ignoresStops = false;
  /** True while a colleague waits, so that no machine takes another job. */
  isReserved = false;
  readonly #ratePerHour: bigint;
  readonly #idleLeases = new IdleLeases(this);
  readonly #followers = new Map<() => void, JobRef>();

  constructor(around: Pick<Site, "world" | "chain" | "observer">, number: number, ratePerHour: bigint) {
    [this.world, this.chain, this.observer] = [around.world, around.chain, around.observer];
    [this.address, this.name, this.#ratePerHour] = [address(number), `provider ${number}`, ratePerHour];
    const offer: NodeOffer = {
      ...{ name: this.name, addresses: [], region: "", isolation: "user-namespace" },
      machines: [{ gpus: 1, gpuModel: "H100", vCpus: 16, memoryMiB: 65_536, storageMiB: 102_400, count: 9 }],
      rates: { gpuHour: ratePerHour, vCpuHour: 0n },
    };
    this.listing = { address: this.address, offer, paid: 1n, isRetired: false } as MarketNode;
  }

  lose(): void {
    [this.state, this.silentAt] = ["lost", this.world.now];
    for (const pod of this.pods.values()) if (pod.lease !== undefined) pod.leave("pod-lost");
  }

  preempt(): void {
    for (const pod of this.pods.values()) {
      if (pod.isOver) pod.release();
      else if (pod.lease !== undefined) pod.stopped ??= { why: { reason: "preempted", by: "node" } };
    }
  }

  advance(): void {
    if (this.state !== "up") this.silentAt = this.world.now;
    if (this.state !== "lost") for (const pod of this.pods.values()) pod.advance(this.state === "up");
    this.#idleLeases.check();
    if (this.state !== "up") return;
    for (const [end, job] of this.#followers) {
      if (this.#nearest(job)?.isOver === false) continue;
      this.#followers.delete(end);
      end();
    }
  }

  /** Waits until a job's command has ended. */
  endOf(job: JobRef): Promise<void> {
    return new Promise((end) => this.#followers.set(end, job));
  }

  offer(): AnswerOf<"offer"> {
    const terms = { workers: 1, ratePerHour: this.#ratePerHour, hasImage: true };
    return this.#refusal() ?? terms;
  }

  prepare(request: RequestOf<"prepare">, consumer: Address): AnswerOf<"prepare"> {
    const taskId = this.taskIdOf(request, consumer);
    if (!this.pods.has(taskId) && !this.#refusal()) this.pods.set(taskId, new Pod(this, taskId, consumer));
    return this.#refusal() ?? { isReady: true, doing: "ready", ratePerHour: this.#ratePerHour };
  }

  quote(): AnswerOf<"quote"> {
    const terms = { ratePerHour: this.#ratePerHour, expiry: this.world.now + QUOTE_SECONDS, nonce: 0n };
    return this.#refusal() ?? { quote: { ...terms, r: this.address, vs: zeroHash } };
  }

  start(request: RequestOf<"start">, consumer: Address): RunStatus {
    const pod = this.#find(request, consumer);
    pod.members = request.members ?? pod.members;
    if (pod.round === undefined && !pod.isOver) pod.take(request);
    this.#noteNextJob(pod, request);
    return pod.status();
  }

  members(request: RequestOf<"members">, consumer: Address): AnswerOf<"members"> {
    this.#find(request, consumer).members = request.members;
    return {};
  }

  status(request: RequestOf<"status">, consumer: Address): RunStatus {
    const pod = this.#find(request, consumer);
    if (pod.job < (request.job ?? 1))
      return { phase: "over", attempt: 0, workers: [], left: { reason: "not-kept" } };
    if (request.awaitsOrder) pod.keyPromisedAt = this.world.now;
    this.#noteNextJob(pod, request);
    return pod.status();
  }

  spec(request: RequestOf<"spec">, consumer: Address): AnswerOf<"spec"> {
    const { round } = this.#find(request, consumer);
    return { digests: round ? [round.sealedSpec] : [] };
  }

  note(request: RequestOf<"note">, consumer: Address): AnswerOf<"note"> {
    return { note: this.#find(request, consumer).note };
  }

  jobs({ taskId }: RequestOf<"jobs">): AnswerOf<"jobs"> {
    const { earlier = [] } = this.pods.get(taskId) ?? {};
    return { handOvers: earlier.map(({ handOver }) => handOver?.at ?? null), deleted: [] };
  }

  kept(request: RequestOf<"kept">, consumer: Address): AnswerOf<"kept"> {
    this.observer.onAcknowledged?.(this.#find(request, consumer), request.checkpoint);
    return {};
  }

  listenerOf(request: RequestOf<"dial">, consumer: Address): NonNullable<Pod["listener"]> {
    const { listener, isWorking } = this.#find(request, consumer);
    if (listener !== undefined && isWorking) return listener;
    throw new DekuperError("PORT_CLOSED", "Nothing listens there.", { details: { from: "node" } });
  }

  stop(request: RequestOf<"stop">, consumer: Address): RunStatus {
    const job = request.job ?? this.pods.get(request.taskId)?.job;
    const pod = this.#find({ ...request, job }, consumer);
    if (pod.isOver) pod.release();
    else if (!this.ignoresStops) pod.stopped ??= { why: request.why };
    return this.status({ ...request, job }, consumer);
  }

  pause(request: RequestOf<"pause">, consumer: Address): RunStatus {
    const pod = this.#find(request, consumer);
    pod.hold(request.seconds, request.isFinal === true);
    return pod.status();
  }

  extend(request: RequestOf<"extend">, consumer: Address): AnswerOf<"extend"> {
    const pod = this.#find({ ...request, job: this.pods.get(request.taskId)?.job }, consumer);
    if ((pod.isOver || pod.stopped) && pod.keepsUntil === undefined)
      return { refused: { reason: "not-running" } };
    if (this.drainAt !== undefined) return { refused: { reason: "draining" } };
    const expiry = this.world.now + QUOTE_SECONDS;
    return { extension: { endsAt: request.endsAt, expiry, r: this.address, vs: zeroHash } };
  }

  rerun(request: RequestOf<"rerun">, consumer: Address): AnswerOf<"rerun"> {
    const pod = this.#find(request, consumer);
    const { round, lease, keepsUntil = 0 } = pod;
    if (round && round.number > 1 && specDigest(round.spec) === request.specDigest) return pod.status();
    if (!round || !lease || this.world.now >= keepsUntil || request.round !== round.number + 1)
      return { refused: { reason: "not-kept" } };
    if (request.job !== (pod.handOver && request.round)) return { refused: { reason: "not-kept" } };
    if (this.drainAt !== undefined) return { refused: { reason: "draining" } };
    if (pod.handOver && this.isReserved) return { refused: { reason: "reserved" } };
    if (request.sealedSpec) this.parts.set(request.spec, Buffer.from(request.sealedSpec, "base64"));
    const { duration } = openTask(this.parts, request).spec;
    if (lease.endsAt - this.world.now - LAST_SECONDS < duration) return { refused: { reason: "too-short" } };
    if (pod.handOver === undefined) {
      pod.take(request);
      return pod.status();
    }
    const next = new Pod(this, pod.taskId, consumer, [...pod.earlier, pod]);
    next.take(request);
    [pod.keepsUntil, pod.handOver] = [undefined, { ...pod.handOver, isTaken: true }];
    this.pods.set(pod.taskId, next);
    this.#noteNextJob(next, request);
    return next.status();
  }

  protected taskIdOf({ order }: RequestOf<"prepare">, consumer: Address): Hex {
    return taskIdOf(NETWORK.deployment, consumer, order);
  }

  #refusal(): { readonly refused: { readonly reason: string } } | undefined {
    if (this.drainAt !== undefined) return { refused: { reason: "draining" } };
    return this.isBusy ? { refused: { reason: "busy" } } : undefined;
  }

  #noteNextJob(pod: Pod, { hasNext }: Pick<RequestOf<"status">, "hasNext">): void {
    if (hasNext !== undefined) pod.wantedAt = hasNext ? this.world.now : 0;
  }

  /** Returns a job, or the lease's newest if it has never got that one. */
  #nearest({ taskId, job = 1 }: JobRef): Pod | undefined {
    const newest = this.pods.get(taskId);
    return newest?.earlier[job - 1] ?? newest;
  }

  #find(job: JobRef, consumer: Address): Pod {
    const pod = this.#nearest(job);
    if (pod?.consumer !== consumer)
      throw new DekuperError("NOT_FOUND", "This node has no such lease.", { details: { from: "node" } });
    pod.advance(false);
    return pod;
  }
}
