import { once } from "node:events";
import type { Duplex } from "node:stream";
import { type AnswerOf, encodeAnswer, type FramedStream, type RequestOf } from "@dekuper/protocol";
import type { IncomingCall } from "./call.ts";
import type { IncrementPeerCounter } from "./options.ts";
import type { SessionHandlers, SessionKind } from "./peer.ts";

/** The idle timeout is long because a user may type nothing for hours. libp2p's pings detect lost clients. */
const SESSION_IDLE_TIMEOUT_MS = 24 * 3_600_000;
const BYTES_PER_READ = 64 * 1024;

/**
 * Handles shell and port-forwarding sessions. It relays frames between client and pod unchanged, until the pod ends the
 * session.
 */
export function serveSession<Kind extends SessionKind>(
  kind: Kind,
  sessions: SessionHandlers,
  count: IncrementPeerCounter,
) {
  return async (request: RequestOf<Kind>, { caller, stream, touch }: IncomingCall): Promise<void> => {
    const pod = await sessions[kind](request, caller);
    const over = new AbortController();
    const moved = (bytes: Uint8Array) => {
      count("session_bytes", bytes.length);
      touch();
    };
    stream.idleMs = SESSION_IDLE_TIMEOUT_MS;
    const sent = forwardToPod(stream, pod, moved, AbortSignal.any([caller.signal, over.signal])).catch(() => {
      pod.destroy(); // The client has disconnected, so end the command.
    });
    try {
      await stream.writeFrame(encodeAnswer(kind, {} as AnswerOf<Kind>));
      for await (const bytes of pod) {
        await stream.write(bytes, caller.signal);
        moved(bytes);
      }
    } catch (error) {
      // Reset the stream, because the client would read an error message as session data. The missing end frame signals the
      // failure.
      stream.abort(error instanceof Error ? error : new Error(String(error)));
    } finally {
      over.abort();
      await sent;
    }
  };
}

async function forwardToPod(
  from: FramedStream,
  pod: Duplex,
  moved: (bytes: Uint8Array) => void,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    const bytes = await from.read(BYTES_PER_READ, signal);
    if (bytes === undefined) throw new Error("the client has gone without an end");
    if (!pod.write(bytes)) await once(pod, "drain", { signal });
    moved(bytes);
  }
}
