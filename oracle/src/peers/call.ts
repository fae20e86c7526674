import type { FramedStream } from "@dekuper/protocol";
import type { PeerId } from "@libp2p/interface";
import type { Caller } from "./peer.ts";

/** The context of one incoming request from a peer. */
export interface IncomingCall {
  readonly caller: Caller;
  readonly peer: PeerId;
  /** The network address that the peer connects from. See `hostOf`. */
  readonly host: string;
  readonly stream: FramedStream;
  /** Marks the stream as in use, because idle ones are closed first. */
  readonly touch: () => void;
}
