import type { TaskKey } from "@dekuper/protocol";

/** Decrypts a part. `memory` may hold the result: see `TaskKey.open`. */
export type OpenPart = (key: TaskKey, sealed: Uint8Array, memory?: Uint8Array) => Promise<Uint8Array>;
