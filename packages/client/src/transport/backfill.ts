import {
  type AnswerOf,
  compressedPublicKey,
  decodeHeartbeat,
  type HeartbeatBook,
  MAX_ASKED_HEARTBEATS,
  type PeerDirectory,
  type RequestOf,
} from "@dekuper/protocol";
import { publicKeyFromRaw } from "@libp2p/crypto/keys";
import { RPC } from "@libp2p/gossipsub/message";
import { base64 } from "@scure/base";
import { type Address, concatBytes, numberToBytes, stringToBytes } from "viem";

/** How many neighbours to ask for a missing heartbeat. A single one may have just started, or may be hiding a competitor. */
const MAX_NEIGHBOURS_ASKED = 3;
const BACKFILL_TIMEOUT_MS = 5_000;

export type AskHeartbeats = (
  node: Address,
  kind: "heartbeats",
  request: RequestOf<"heartbeats">,
  signal: AbortSignal,
) => Promise<AnswerOf<"heartbeats">>;

interface BackfillOptions {
  readonly book: HeartbeatBook;
  readonly topic: string;
  readonly directory: PeerDirectory;
  readonly ask: AskHeartbeats;
}

/**
 * Fetches heartbeats that were sent before this client subscribed. In a large market, the next ones can take a minute to
 * arrive.
 */
export class HeartbeatBackfill {
  private readonly options: BackfillOptions;
  /** For each neighbour, the nodes that it has already been asked about successfully. */
  private readonly answered = new Map<Address, Set<Address>>();
  private isRunning = false;

  constructor(options: BackfillOptions) {
    this.options = options;
  }

  /** Asks neighbours for missing heartbeats, once per neighbour and node. Does nothing if an earlier call is still running. */
  async from(neighbours: readonly Address[]): Promise<void> {
    if (this.isRunning) return;
    this.isRunning = true;
    for (const known of this.answered.keys()) if (!neighbours.includes(known)) this.answered.delete(known);
    for (const neighbour of neighbours.slice(0, MAX_NEIGHBOURS_ASKED))
      await this.askOne(neighbour).catch(() => undefined); // the next call asks again
    this.isRunning = false;
  }

  private async askOne(neighbour: Address): Promise<void> {
    const { book, directory, ask } = this.options;
    const answered = this.answered.get(neighbour) ?? new Set();
    this.answered.set(neighbour, answered);
    const missing = directory
      .all()
      .map(({ node }) => node)
      .filter((node) => !answered.has(node) && book.find(node, Date.now()) === undefined);
    while (missing.length > 0) {
      const nodes = missing.splice(0, MAX_ASKED_HEARTBEATS);
      const { heartbeats } = await ask(
        neighbour,
        "heartbeats",
        { nodes },
        AbortSignal.timeout(BACKFILL_TIMEOUT_MS),
      );
      for (const node of nodes) answered.add(node);
      for (const signed of heartbeats) await this.take(signed);
    }
  }

  /** Records a heartbeat if its node's signature is valid. See "Message signing" in the libp2p pubsub specification. */
  private async take(signed: AnswerOf<"heartbeats">["heartbeats"][number]): Promise<void> {
    const { book, topic, directory } = this.options;
    const data = base64.decode(signed.data);
    const heartbeat = decodeHeartbeat(data);
    const signer = heartbeat && directory.find(heartbeat.node);
    if (heartbeat === undefined || signer === undefined) return;
    const key = publicKeyFromRaw(compressedPublicKey(signer.publicKey));
    const seqno = numberToBytes(BigInt(signed.sequenceNumber), { size: 8 });
    const body = RPC.Message.encode({ from: key.toMultihash().bytes, data, seqno, topic });
    const bytes = concatBytes([stringToBytes("libp2p-pubsub:"), body]);
    if (await key.verify(bytes, base64.decode(signed.signature))) book.backfill(heartbeat, Date.now());
  }
}
