import { type Digest, inParallel, type LeaseRef, MAX_ASKED_CHUNKS } from "@dekuper/protocol";
import type { Address } from "viem";
import { pause } from "../../base/clock.ts";
import { PARALLEL_TRANSFERS } from "../../base/transfer-window.ts";
import type { PeerConnections } from "../../transport/connections.ts";

/** The least time between two batches, which leaves most of a consumer's request rate at a node to its logs and stops. */
const BATCH_GAP_MS = 30;

interface Chunk {
  readonly name: Digest;
  readonly rank?: number | undefined;
}

/** `unknown` leaves the question to the chunk's own upload. */
type Presence = "stored" | "missing" | "unknown";

/** Asks a node in batches which chunks it lacks. Those that it has become part of the lease's upload. */
export class MissingChunks {
  readonly #links: Pick<PeerConnections, "ask">;
  readonly #node: Address;
  readonly #lease: LeaseRef;
  readonly #signal: AbortSignal | undefined;
  #batch: { readonly chunks: Chunk[]; readonly answers: Promise<ReadonlyMap<Chunk, Presence>> } | undefined;
  #lastAsked = Number.NEGATIVE_INFINITY;
  #hasFailed = false;

  constructor(
    links: Pick<PeerConnections, "ask">,
    node: Address,
    { taskId, index }: LeaseRef,
    signal: AbortSignal | undefined,
  ) {
    this.#links = links;
    this.#node = node;
    this.#lease = { taskId, index };
    this.#signal = signal;
  }

  /** Asks about one chunk, together with others that become ready at about the same time. */
  async askSoon(chunk: Chunk): Promise<Presence> {
    if (this.#hasFailed) return "unknown";
    if (this.#batch === undefined) {
      const chunks: Chunk[] = [];
      const waitMs = Math.max(0, this.#lastAsked + BATCH_GAP_MS - performance.now());
      const answers = pause(waitMs).then(() => {
        this.#batch = undefined;
        this.#lastAsked = performance.now();
        return this.ask(chunks);
      });
      this.#batch = { chunks, answers };
    }
    this.#batch.chunks.push(chunk);
    return (await this.#batch.answers).get(chunk) ?? "unknown";
  }

  /** Asks about any number of chunks. Throws only if the upload is aborted. */
  async ask(chunks: readonly Chunk[]): Promise<ReadonlyMap<Chunk, Presence>> {
    const answers = new Map<Chunk, Presence>();
    await inParallel(pagesOf(chunks), PARALLEL_TRANSFERS, async (page) => {
      if (this.#hasFailed) return;
      const rank = page[0]?.rank;
      const parts = page.map(({ name }) => name);
      try {
        const request = { ...this.#lease, parts, ...(rank !== undefined && { rank }) };
        const missing = new Set((await this.#links.ask(this.#node, "has", request, this.#signal)).missing);
        for (const [at, chunk] of page.entries()) answers.set(chunk, missing.has(at) ? "missing" : "stored");
      } catch {
        // The uploads themselves retry or report the failure.
        this.#signal?.throwIfAborted();
        this.#hasFailed = true;
      }
    });
    return answers;
  }
}

function* pagesOf(chunks: readonly Chunk[]): Generator<readonly Chunk[]> {
  for (const ofRank of Map.groupBy(chunks, ({ rank }) => rank).values())
    for (let at = 0; at < ofRank.length; at += MAX_ASKED_CHUNKS)
      yield ofRank.slice(at, at + MAX_ASKED_CHUNKS);
}
