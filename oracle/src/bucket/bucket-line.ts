import { type Digest, NO_COPY } from "@dekuper/protocol";
import type { BlobStore } from "../store/blob-store.ts";

/** Has the store move parts by presigned links: to public addresses only, and without redirects. Errors never show a link's query. */
export interface BucketLine {
  /** Writes parts of the store into one file. */
  put(url: string, names: readonly Digest[], signal: AbortSignal): Promise<void>;
  /** Stores a range of a file as a part of a pin. Throws `BUCKET_REFUSED`, `BLOB_CORRUPT` or `DISK_FULL`. */
  get(
    url: string,
    part: { readonly pin: string; readonly name: Digest; readonly offset: number; readonly size: number },
    signal: AbortSignal,
  ): Promise<void>;
}

/** `own`: the provider's public addresses, which no link may reach. */
export function bucketLine(blobs: Pick<BlobStore, "push" | "pull">, own: readonly string[]): BucketLine {
  // The store must read the same host from a link as the daemon has.
  const linkOf = (url: string) => ({ url: new URL(url).href, own });
  return {
    put: (url, names, signal) => {
      const headers = url.includes(NO_COPY.name) ? { [NO_COPY.name]: NO_COPY.value } : {};
      return blobs.push({ ...linkOf(url), headers, names }, signal);
    },
    get: (url, part, signal) => blobs.pull({ ...linkOf(url), ...part }, signal),
  };
}
