import { DekuperError, encodeAnswer, MAX_LOG_FRAME_BYTES, type RequestOf } from "@dekuper/protocol";
import type { IncomingCall } from "./call.ts";
import type { PeerContext } from "./options.ts";

/**
 * Streams a worker's log from a byte offset. An empty frame marks the end, so that the client can detect a dropped
 * connection.
 */
export function serveLogs({ logStore: store, readPolicy: policy, count }: PeerContext) {
  return async (request: RequestOf<"logs">, { caller, stream, touch }: IncomingCall): Promise<void> => {
    const { offset, follow, ...id } = request;
    if (caller.consumer === undefined || policy.consumerOf(request) !== caller.consumer)
      throw new DekuperError("READ_DENIED", "This node has no such run of this consumer's.");
    const { signal } = caller;
    const log = await store.read(id, { offset, follow, signal });
    await stream.writeFrame(encodeAnswer("logs", { offset: log.offset }));
    try {
      for await (const bytes of log.bytes) {
        for (let from = 0; from < bytes.length; from += MAX_LOG_FRAME_BYTES)
          await stream.writeFrame(bytes.subarray(from, from + MAX_LOG_FRAME_BYTES), signal);
        count("log_bytes_out", bytes.length);
        touch();
      }
      await stream.writeFrame(new Uint8Array());
    } catch (error) {
      // Reset the stream, because the client would read an error message as log data. The missing end frame signals the
      // failure.
      stream.abort(error instanceof Error ? error : new Error(String(error)));
    }
  };
}
