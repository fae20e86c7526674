import { encodeFrame, FramedStream, stopLibp2p } from "@dekuper/protocol";
import { RPC } from "@libp2p/gossipsub/message";
import { identify } from "@libp2p/identify";
import type { Libp2p, PrivateKey, Stream } from "@libp2p/interface";
import { noise } from "@libp2p/noise";
import { ping } from "@libp2p/ping";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { multiaddr } from "@multiformats/multiaddr";
import { createLibp2p } from "libp2p";

const MESHSUB = "/meshsub/1.2.0";
const MAX_RPC_BYTES = 2 ** 20;
const IDLE_MS = 3_600_000;

/** A daemon's neighbour that speaks gossipsub over a real connection, but checks and stores nothing. So dozens fit into one process. */
export class Neighbour implements AsyncDisposable {
  /** The topics in whose mesh the daemon has it. */
  readonly meshes = new Set<string>();
  readonly #libp2p: Libp2p;
  #stream: Stream | undefined;

  private constructor(libp2p: Libp2p) {
    this.#libp2p = libp2p;
  }

  static async connect(
    privateKey: PrivateKey,
    daemon: string,
    topics: readonly string[],
  ): Promise<Neighbour> {
    const libp2p = await createLibp2p({
      privateKey,
      transports: [tcp()],
      connectionEncrypters: [noise()],
      streamMuxers: [yamux()],
      connectionMonitor: { pingInterval: 30_000, abortConnectionOnPingFailure: false },
      services: { identify: identify(), ping: ping() },
    });
    const neighbour = new Neighbour(libp2p);
    await libp2p.handle(
      MESHSUB,
      (stream) => void neighbour.#listen(stream).catch(() => neighbour.meshes.clear()),
    );
    neighbour.#stream = await libp2p.dialProtocol(multiaddr(daemon), MESHSUB);
    neighbour.send({ subscriptions: topics.map((topic) => ({ topic, subscribe: true })) });
    return neighbour;
  }

  /** Drops the message if the daemon does not keep up. */
  send(rpc: Partial<RPC>): void {
    if (this.#stream?.writeStatus === "writable" && !this.#stream.writableNeedsDrain)
      this.#stream.send(encodeFrame(RPC.encode(rpc)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return stopLibp2p(this.#libp2p);
  }

  async #listen(raw: Stream): Promise<void> {
    const stream = new FramedStream(raw, { idleMs: IDLE_MS });
    for (;;) {
      const frame = await stream.readFrame(MAX_RPC_BYTES);
      if (frame === undefined) return;
      const { control } = RPC.decode(frame);
      for (const { topicID = "" } of control?.graft ?? []) this.meshes.add(topicID);
      for (const { topicID = "" } of control?.prune ?? []) this.meshes.delete(topicID);
      // Among equal nodes, each gets as many announcements as it sends.
      if (control?.ihave.length) this.send({ control: { ...control, graft: [], prune: [], iwant: [] } });
    }
  }
}
