/**
 * Exports for threads that only move bytes. They import no schemas, because a small heap speeds up start and garbage collection.
 * @internal
 */
export { DekuperError, type ErrorDetails, isDekuperError } from "./errors.ts";
export { openPart } from "./open-part.ts";
export { MAX_SEALED_BYTES } from "./part-format.ts";
export { directHost, PART_SERVER_TLS, type PartServerWay, partServerTls } from "./part-server.ts";
