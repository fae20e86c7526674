import { setFlagsFromString } from "node:v8";

/**
 * Works around V8 in Node 24, which marks the whole heap for every 16 MB of checkpoint data transferred and so doubles the
 * cost. Later versions enable this flag by default. Setting it before startup would invalidate the compile cache.
 */
export function reduceBufferGcOverhead(): void {
  if (process.versions.v8.startsWith("13.6."))
    setFlagsFromString("--external-memory-accounted-in-global-limit");
}
