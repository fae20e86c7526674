/** The part of a libp2p connection below its muxer that is used here. */
interface Wire {
  addEventListener(type: "message" | "close", listener: () => void): void;
  abort(error: Error): void;
}

interface MuxerFactory {
  createStreamMuxer(wire: Wire): unknown;
}

/** How long the answer to a ping may take on an idle connection, in milliseconds. */
const ANSWER_MS = 5_000;
/** Silence passes in ticks, so that a stall of this process does not count as the peer's. In milliseconds. */
const TICK_MS = 2_500;

/**
 * Returns the options with which libp2p pings each connection every `pingMs` milliseconds, and ends one on which nothing arrives.
 * By itself it ends one whose ping is late, and on a slow line every ping waits behind the bytes of a transfer.
 * WebRTC has its own muxer, and its own test of the peer.
 */
export function livenessOptions<Factory extends MuxerFactory>(muxer: () => Factory, pingMs: number) {
  const watched = (): Factory => {
    const factory = muxer();
    const create = factory.createStreamMuxer.bind(factory);
    factory.createStreamMuxer = (wire) => {
      const made = create(wire); // first, because the first listener gets what has arrived so far
      endAfterSilence(wire, pingMs + ANSWER_MS);
      return made;
    };
    return factory;
  };
  return {
    streamMuxers: [watched],
    connectionMonitor: { pingInterval: pingMs, abortConnectionOnPingFailure: false },
  };
}

function endAfterSilence(wire: Wire, silenceMs: number): void {
  let ticks = 0;
  const timer = setInterval(() => {
    if (++ticks * TICK_MS <= silenceMs) return;
    clearInterval(timer);
    wire.abort(new Error(`nothing has arrived for ${silenceMs / 1000} s`));
  }, TICK_MS);
  timer.unref?.(); // browsers have no `unref`
  wire.addEventListener("message", () => {
    ticks = 0;
  });
  wire.addEventListener("close", () => clearInterval(timer));
}
