/**
 * Exports for worker threads that only transfer data. They import no schemas, because a small heap speeds up startup and
 * garbage collection.
 */
export { DekuperError, type ErrorDetails, isDekuperError } from "./base/errors.ts";
export { proxyFor, proxyWords } from "./base/proxy-choice.ts";
export { openPart } from "./sealed/open-part.ts";
export { MAX_SEALED_BYTES } from "./sealed/part-format.ts";
export { directHost, type PartServerWay } from "./wire/part-server.ts";
