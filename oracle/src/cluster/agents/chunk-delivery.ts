/**
 * Gets chunks into a lease's pods. Workers fetch from each other whatever one of them has, so the store sends each chunk
 * about once, however many need it. The store makes up for every failure of a source. Only a receiver's failure is an error.
 */

import { setMaxListeners } from "node:events";
import { type Digest, inParallel } from "@dekuper/protocol";
import { z } from "zod";
import type { ChunkStorage } from "../driver.ts";
import type { AgentConnection } from "./agent-link.ts";
import { AgentRefusal } from "./agent-request.ts";
import {
  type Batch,
  batchesOf,
  hasWorker,
  MAX_CONCURRENT_PODS,
  onlyWorker,
  type Transfer,
  type TransferOutcome,
  TransferSchedule,
  type WorkerSet,
} from "./transfer-schedule.ts";

/** How many 8 MiB chunks are in flight on a pod's exec connection. With the number of pods, this bounds memory use. */
const MAX_CONCURRENT_CHUNKS = 2;
/** The store sends less than this faster than the daemon can arrange a transfer between workers. */
const MIN_SHARED_BYTES = 64 * 1024;

const shareSchema = z.object({ token: z.string().max(128), has: z.array(z.string()) });
const fetchSchema = z.object({
  failed: z.array(z.string()),
  untried: z.array(z.string()),
  problem: z.string().optional(),
});

export interface ReceivingPod {
  readonly link: AgentConnection;
  /** Its IP address, once the kubelet has reported it. */
  readonly address: string | undefined;
}

/** Says which pods need each chunk, by their positions in the delivery's list. */
export type ChunkNeeds = ReadonlyMap<Digest, WorkerSet>;

/** Delivers chunks to pods that all belong to one lease. */
export class ChunkDelivery {
  private readonly pods: readonly ReceivingPod[];
  private readonly parts: ChunkStorage;
  private readonly failure = new AbortController();
  private readonly signal: AbortSignal;
  /** The token for reading each pod's chunks. A pod without one neither fetches nor serves. */
  private readonly tokens = new Map<number, string>();
  private brokenSources: WorkerSet = 0n;

  constructor(pods: readonly ReceivingPod[], parts: ChunkStorage, signal: AbortSignal) {
    this.pods = pods;
    this.parts = parts;
    this.signal = AbortSignal.any([signal, this.failure.signal]);
    setMaxListeners(0, this.signal);
  }

  sendToAll(names: readonly Digest[]): Promise<void> {
    const all = onlyWorker(this.pods.length) - 1n;
    return this.send(new Map(names.map((name) => [name, all])));
  }

  /** Calls must not overlap. After a failure, no transfer is still running, and the delivery cannot be used again. */
  async send(needs: ChunkNeeds): Promise<void> {
    const shared = await this.batchesToShare(needs);
    const rest = new Map(needs);
    for (const { names, needers } of shared)
      for (const name of names) {
        const others = (needs.get(name) ?? 0n) & ~needers;
        if (others === 0n) rest.delete(name);
        else rest.set(name, others);
      }
    const sending = inParallel(this.pods.keys(), MAX_CONCURRENT_PODS, (pod) =>
      this.sendFromStore(pod, namesWhere(rest, pod, true)),
    );
    await Promise.all([sending.catch((error) => this.failure.abort(error)), this.exchange(shared)]);
    this.signal.throwIfAborted();
  }

  private async batchesToShare(needs: ChunkNeeds): Promise<Batch[]> {
    const { plane } = this.parts;
    if (plane === undefined || this.pods.length < 2) return [];
    const sizes = await plane.sizes([...needs.keys()]);
    if (sizes.reduce((sum, size) => sum + size, 0) < MIN_SHARED_BYTES) return [];
    const holders = await this.findHolders(needs);
    const peers = [...this.tokens.keys()].reduce((set, pod) => set | onlyWorker(pod), 0n);
    const chunks = [...needs].map(([name, needers], at) => ({
      name,
      bytes: sizes[at] ?? 0,
      needers: needers & peers,
      holders: (holders.get(name) ?? 0n) & ~needers,
    }));
    return batchesOf(
      chunks.filter(({ needers, holders }) => needers !== 0n && hasSeveral(needers | holders)),
    ).filter(({ bytes }) => bytes >= MIN_SHARED_BYTES);
  }

  private async findHolders(needs: ChunkNeeds): Promise<Map<string, WorkerSet>> {
    const holders = new Map<string, WorkerSet>();
    this.tokens.clear();
    await inParallel(this.pods.entries(), MAX_CONCURRENT_PODS, async ([pod, { link, address }]) => {
      if (address === undefined) return;
      const body = { names: namesWhere(needs, pod, false) };
      // If the pod is lost, sending to it will say so.
      const answer = await link
        .ask({ method: "POST", path: "/share", body }, this.signal)
        .catch(() => undefined);
      const share = shareSchema.safeParse(answer).data;
      if (share === undefined) return;
      this.tokens.set(pod, share.token);
      for (const name of share.has) holders.set(name, (holders.get(name) ?? 0n) | onlyWorker(pod));
    });
    return holders;
  }

  private async exchange(batches: readonly Batch[]): Promise<void> {
    const schedule = new TransferSchedule(batches, this.pods.length, this.brokenSources);
    const done = Promise.withResolvers<void>();
    let running = 0;
    const startMore = (): void => {
      while (!this.signal.aborted) {
        const transfer = schedule.next();
        if (transfer === undefined) break;
        running++;
        void this.run(transfer)
          .then((outcome) => schedule.finish(transfer, outcome))
          .catch((error) => this.failure.abort(error))
          .finally(() => {
            running--;
            startMore();
          });
      }
      if (running === 0) done.resolve();
    };
    startMore();
    await done.promise;
    this.brokenSources = schedule.brokenSources;
  }

  private async run({ from, to, names }: Transfer): Promise<TransferOutcome> {
    if (from === "store") return this.sendFromStore(to, names).then(() => ({ rest: [] }));
    const body = { address: this.podAt(from).address, token: this.tokens.get(from), names };
    const answer = await this.podAt(to)
      .link.ask({ method: "POST", path: "/fetch", body }, this.signal)
      .catch((error: unknown) => {
        if (!(error instanceof AgentRefusal)) throw error;
      });
    const { failed = [], untried = names, problem } = fetchSchema.safeParse(answer).data ?? {};
    const among = (listed: readonly string[]): Digest[] => {
      const reported = new Set(listed);
      return names.filter((name) => reported.has(name));
    };
    if (problem !== undefined || untried.length >= names.length)
      return { rest: among([...failed, ...untried]), isBroken: true };
    this.parts.plane?.noteProgress();
    // The source lacks some file of these chunks, and so would any other worker.
    await this.sendFromStore(to, among(failed));
    return { rest: among(untried) };
  }

  private sendFromStore(pod: number, names: readonly Digest[]): Promise<void> {
    return sendChunksToPod(this.podAt(pod).link, names, this.parts, this.signal);
  }

  private podAt(position: number): ReceivingPod {
    return this.pods[position] as ReceivingPod;
  }
}

const hasSeveral = (set: WorkerSet): boolean => (set & (set - 1n)) !== 0n;

function namesWhere(needs: ChunkNeeds, pod: number, isNeeded: boolean): Digest[] {
  const names: Digest[] = [];
  for (const [name, needers] of needs) if (hasWorker(needers, pod) === isNeeded) names.push(name);
  return names;
}

/** Sends encrypted chunks from the store to one pod. */
export async function sendChunksToPod(
  link: AgentConnection,
  names: readonly Digest[],
  parts: ChunkStorage,
  signal: AbortSignal,
): Promise<void> {
  const { plane } = parts;
  const put = async (name: Digest): Promise<void> => {
    const body = await parts.read(name);
    await link.ask({ method: "PUT", path: `/parts/${name}`, body }, signal);
  };
  const rest = [...names];
  // Use the exec connection until the pod's address is known, then send the rest over the faster direct route.
  while (link.isEarly && rest.length > 0) await Promise.all(rest.splice(0, MAX_CONCURRENT_CHUNKS).map(put));
  if (
    rest.length === 0 ||
    (plane && (await link.direct?.transfer(link, (pod) => plane.send(pod, rest, signal))))
  )
    return;
  await inParallel(rest, MAX_CONCURRENT_CHUNKS, put);
}
