/** Exports for threads that only move bytes. They import no schemas, because a small heap speeds up start and garbage collection. */
export * from "./errors.ts";
export { openPart } from "./open-part.ts";
export { MAX_SEALED_BYTES } from "./part-format.ts";
export * from "./part-server.ts";
