import { type Digest, NO_COPY } from "@dekuper/protocol";
import type { PrivateHost } from "../../cluster/driver.ts";
import type { BlobStore } from "../../storage/chunks/blob-store.ts";
import type { StoredChunk } from "../../storage/chunks/store-process.ts";

/**
 * Transfers chunks between the blob store and a bucket through presigned URLs. It connects only to public addresses and
 * follows no redirects. Errors never include a URL's query string.
 */
export interface BucketTransport {
  /** Uploads the named chunks from the blob store as one object. */
  put(url: string, names: readonly Digest[], signal: AbortSignal): Promise<void>;
  /** Downloads a byte range of an object and pins its chunks. Throws `BUCKET_REFUSED`, `BLOB_CORRUPT` or `DISK_FULL`. */
  get(
    url: string,
    range: { readonly pin: string; readonly offset: number; readonly parts: readonly StoredChunk[] },
    signal: AbortSignal,
  ): Promise<void>;
}

/** The provider's public subnets, in which a bucket must be one of the hosts that it has opened. */
interface SubnetRules {
  closedSubnets(): readonly string[];
  openedHosts(): Promise<readonly PrivateHost[]>;
}

async function subnetsClosedTo(url: URL, rules: SubnetRules): Promise<readonly string[]> {
  const subnets = rules.closedSubnets();
  if (subnets.length === 0) return subnets;
  const port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
  const opened = (await rules.openedHosts()).find((one) => one.host === url.hostname && one.port === port);
  return opened?.addresses.length ? [] : subnets;
}

/** `own` lists the provider's own public addresses, which a presigned URL must not point to. */
export function createBucketTransport(
  blobs: Pick<BlobStore, "push" | "pull">,
  own: readonly string[],
  rules?: SubnetRules,
): BucketTransport {
  const linkOf = async (text: string) => {
    // Normalize the URL, so that the blob store parses the same host from it as the daemon did.
    const url = new URL(text);
    return { url: url.href, own: [...own, ...(rules ? await subnetsClosedTo(url, rules) : [])] };
  };
  return {
    put: async (url, names, signal) => {
      const headers = url.includes(NO_COPY.name) ? { [NO_COPY.name]: NO_COPY.value } : {};
      return blobs.push({ ...(await linkOf(url)), headers, names }, signal);
    },
    get: async (url, range, signal) => blobs.pull({ ...(await linkOf(url)), ...range }, signal),
  };
}
