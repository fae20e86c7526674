/**
 * Gets chunks to a node. Where possible, the node fetches them directly from a bucket or another node, so that large
 * checkpoints bypass the user's connection. This machine uploads the rest, including any whose direct transfer failed.
 */

import { type Digest, type LeaseRef, PartMemory, type TreePart, type UnnamedPart } from "@dekuper/protocol";
import type { Address } from "viem";
import { workAhead } from "../../base/prefetch.ts";
import { PARALLEL_TRANSFERS } from "../../base/transfer-window.ts";
import { NodeToNodeCopier, type RemoteChunk } from "../../data/copy.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { transfersWith } from "../../transport/transfers.ts";
import { pullFromBucket } from "./bucket-pull.ts";
import { MissingChunks } from "./missing-chunks.ts";

/** Without `ask`, chunks from the output of earlier runs are relayed through this machine. */
export type UploadConnections = Pick<PeerConnections, "put"> & Partial<Pick<PeerConnections, "ask">>;

export interface SendOptions {
  /** Called with the bytes uploaded so far and the total. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

type Part = TreePart | UnnamedPart;

/** Uploads chunks to a node in parallel, skipping those that it already has. Idempotent. */
export async function uploadChunks(
  links: UploadConnections,
  node: Address,
  lease: LeaseRef,
  parts: readonly Part[],
  { onProgress, signal }: SendOptions = {},
): Promise<void> {
  const total = parts.reduce((sum, { size }) => sum + size, 0);
  const left = new Set(parts);
  let done = 0;
  const advance = (bytes: number): void => {
    done += bytes;
    onProgress?.(done, total);
  };
  const note = (arrived: readonly Part[]): void =>
    advance(arrived.reduce((sum, part) => sum + (left.delete(part) ? part.size : 0), 0));
  let questions: MissingChunks | undefined;
  if (links.ask !== undefined) {
    const asking = { ask: links.ask.bind(links) };
    const named = parts.filter((part): part is TreePart => !("named" in part));
    await pullFromBucket(named, { links: asking, node, lease, onPulled: note, signal });
    const far = named.filter((part): part is TreePart & RemoteChunk => !!part.at && left.has(part));
    await new NodeToNodeCopier(asking, node, lease).copy(far, note, signal);
    // A few chunks are quicker if each upload asks for itself.
    if (left.size > PARALLEL_TRANSFERS) questions = new MissingChunks(asking, node, lease, signal);
  }
  if (questions !== undefined) {
    const known = [...left].flatMap((part) => {
      const name = "named" in part ? part.knownName : part.name;
      return name === undefined ? [] : { name, rank: part.rank, part };
    });
    const answers = known.length > PARALLEL_TRANSFERS ? await questions.ask(known) : undefined;
    note(known.flatMap((chunk) => (answers?.get(chunk) === "stored" ? chunk.part : [])));
  }
  await sendParts([...left], { links, node, lease, questions, advance, signal });
}

interface Upload {
  readonly links: UploadConnections;
  readonly node: Address;
  readonly lease: LeaseRef;
  readonly questions: MissingChunks | undefined;
  /** Adds to the bytes that have arrived. The number is negative if a connection broke. */
  readonly advance: (bytes: number) => void;
  readonly signal: AbortSignal | undefined;
}

/** Encrypts chunks and asks about them ahead of the window, so that each takes a single round trip in it. */
async function sendParts(parts: readonly Part[], upload: Upload): Promise<void> {
  const { links, node, lease, questions, advance, signal } = upload;
  const { put: window, uploading } = transfersWith(links, node);
  const memory = new PartMemory();
  const sent = new Set<string>();
  await workAhead(parts, { window, sizeOf: ({ size }) => size }, (part, failed) =>
    memory.lend(async (room) => {
      const until = signal ? AbortSignal.any([signal, failed]) : failed;
      until.throwIfAborted();
      let before = 0;
      const report = (sentBytes: number): void => {
        const bytes = Math.min(sentBytes, part.size);
        advance(bytes - before);
        before = bytes;
      };
      const named = "named" in part ? await part.named(room) : part;
      await oneAtATime(uploading, named.name, until, async () => {
        const key = `${named.rank} ${named.name}`;
        const presence = sent.has(key) ? "stored" : await questions?.askSoon(named);
        const put = async (onMoved: (bytes: number) => void): Promise<void> => {
          const exact = await withExactSize(named);
          const chunk = { ...exact, seal: () => exact.seal(room), isMissing: presence === "missing" };
          await links.put(node, lease, chunk, signal, (bytes) => {
            onMoved(bytes);
            report(bytes);
          });
        };
        if (presence !== "stored") await window.run(part.size, put, until);
        sent.add(key);
      });
      report(part.size);
    }, part.size),
  );
}

/** Runs `work` when no other upload of the same chunk is in progress, so that runs with the same inputs send them once. */
async function oneAtATime(
  uploading: Map<Digest, Promise<void>>,
  name: Digest,
  signal: AbortSignal,
  work: () => Promise<void>,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  for (let other = uploading.get(name); other !== undefined; other = uploading.get(name)) {
    signal.throwIfAborted();
    signal.addEventListener("abort", resolve as () => void, { once: true });
    await Promise.race([other, promise]);
    signal.removeEventListener("abort", resolve as () => void);
  }
  signal.throwIfAborted();
  uploading.set(name, promise);
  try {
    await work();
  } finally {
    uploading.delete(name);
    resolve();
  }
}

/** Replaces a chunk's estimated size with the exact size, which a node needs before the upload. */
async function withExactSize(part: TreePart): Promise<TreePart> {
  if (part.isEstimate !== true) return part;
  const bytes = await part.seal();
  return { name: part.name, rank: part.rank, size: bytes.length, seal: async () => bytes };
}
