import type { FramedStream } from "@dekuper/protocol";
import type { PeerId } from "@libp2p/interface";
import type { Caller } from "./peer.ts";

/** One request on a channel. */
export interface Call {
  readonly caller: Caller;
  readonly peer: PeerId;
  /** Where the peer's connection comes from: see `hostOf`. */
  readonly host: string;
  readonly stream: FramedStream;
  /** Marks the stream as in use, because idle ones are closed first. */
  readonly touch: () => void;
}
