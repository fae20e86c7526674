import { type Digest, NO_COPY } from "@dekuper/protocol";
import type { BlobStore } from "../../storage/chunks/blob-store.ts";

/**
 * Transfers chunks between the blob store and a bucket through presigned URLs. It connects only to public addresses and
 * follows no redirects. Errors never include a URL's query string.
 */
export interface BucketTransport {
  /** Uploads the named chunks from the blob store as one object. */
  put(url: string, names: readonly Digest[], signal: AbortSignal): Promise<void>;
  /** Downloads a byte range of an object and pins it as a chunk. Throws `BUCKET_REFUSED`, `BLOB_CORRUPT` or `DISK_FULL`. */
  get(
    url: string,
    part: { readonly pin: string; readonly name: Digest; readonly offset: number; readonly size: number },
    signal: AbortSignal,
  ): Promise<void>;
}

/** `own` lists the provider's own public addresses, which a presigned URL must not point to. */
export function createBucketTransport(
  blobs: Pick<BlobStore, "push" | "pull">,
  own: readonly string[],
): BucketTransport {
  // Normalize the URL, so that the blob store parses the same host from it as the daemon did.
  const linkOf = (url: string) => ({ url: new URL(url).href, own });
  return {
    put: (url, names, signal) => {
      const headers = url.includes(NO_COPY.name) ? { [NO_COPY.name]: NO_COPY.value } : {};
      return blobs.push({ ...linkOf(url), headers, names }, signal);
    },
    get: (url, part, signal) => blobs.pull({ ...linkOf(url), ...part }, signal),
  };
}
