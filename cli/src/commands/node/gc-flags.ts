import { setFlagsFromString } from "node:v8";

/**
 * Works around V8 in Node 26, which marks the whole heap again and again while checkpoint data is transferred.
 * Another V8 may not know the flag. Setting it before startup would invalidate the compile cache.
 */
export function reduceBufferGcOverhead(): void {
  if (process.versions.v8.startsWith("14.6."))
    setFlagsFromString("--external-memory-accounted-in-global-limit");
}
