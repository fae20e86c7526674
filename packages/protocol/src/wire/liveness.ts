/** The subset of libp2p's raw connection, underneath the stream multiplexer, that this module uses. */
interface RawConnection {
  addEventListener(type: "message" | "close", listener: () => void): void;
  abort(error: Error): void;
}

interface MuxerFactory {
  createStreamMuxer(wire: RawConnection): unknown;
}

/** How long the answer to a ping may take on an idle connection, in milliseconds. */
const PING_TIMEOUT_MS = 5_000;
/** Idle time is counted in timer ticks of this length, so that a stall in this process is not blamed on the peer. */
const IDLE_CHECK_INTERVAL_MS = 2_500;

/**
 * Returns libp2p options that ping each connection every `pingMs`, and close it only if no data arrives at all. By default
 * libp2p closes a connection whose ping is late, but with low bandwidth every ping queues behind a transfer. WebRTC has
 * its own multiplexer and liveness check.
 */
export function livenessOptions<Factory extends MuxerFactory>(muxer: () => Factory, pingMs: number) {
  const watched = (): Factory => {
    const factory = muxer();
    const create = factory.createStreamMuxer.bind(factory);
    factory.createStreamMuxer = (wire) => {
      const made = create(wire); // must come first, because the first listener gets the buffered data
      abortWhenIdle(wire, pingMs + PING_TIMEOUT_MS);
      return made;
    };
    return factory;
  };
  return {
    streamMuxers: [watched],
    connectionMonitor: { pingInterval: pingMs, abortConnectionOnPingFailure: false },
  };
}

function abortWhenIdle(wire: RawConnection, silenceMs: number): void {
  let ticks = 0;
  const timer = setInterval(() => {
    if (++ticks * IDLE_CHECK_INTERVAL_MS <= silenceMs) return;
    clearInterval(timer);
    wire.abort(new Error(`nothing has arrived for ${silenceMs / 1000} s`));
  }, IDLE_CHECK_INTERVAL_MS);
  timer.unref?.(); // browsers have no `unref`
  wire.addEventListener("message", () => {
    ticks = 0;
  });
  wire.addEventListener("close", () => clearInterval(timer));
}
