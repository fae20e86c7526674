import { Readable } from "node:stream";
import { closedTo, type Selection } from "@dekuper/protocol";
import {
  type HubFileAccess,
  hubFilesSchema,
  MAX_HUB_LISTING_BYTES,
  MAX_HUB_UPLOAD_BYTES,
} from "@dekuper/protocol/internal";
import { type FileFetcher, PermanentDownloadError, RateLimitError } from "./get.ts";
import { type RemoteFile, repositoryFilesOf } from "./listing.ts";

export interface LinkedRepositoryDeps {
  /** Waits for the client to supply a file of the listing, or the listing itself. */
  readonly ask: (file: number | undefined, maxBytes: number, signal: AbortSignal) => Promise<HubFileAccess>;
  readonly get: FileFetcher;
  /** The provider's `internet.allow`, with its sets resolved. The envelope does not say where links lead. */
  readonly allowedHosts?: readonly string[] | undefined;
}

/**
 * Reads a private Hugging Face repository through the consumer's client. Its files keep their addresses at the Hub, and `get`
 * exchanges one for a new signed URL at every request, so no signed URL is stored or can appear in an error.
 */
export class LinkedRepository {
  private readonly deps: LinkedRepositoryDeps;
  private readonly byUrl = new Map<string, { readonly index: number; readonly size: number }>();

  constructor(deps: LinkedRepositoryDeps) {
    this.deps = deps;
  }

  async list(from: string, select: Selection | undefined, signal: AbortSignal): Promise<RemoteFile[]> {
    const access = await this.ask(undefined, MAX_HUB_LISTING_BYTES, signal);
    const listing = hubFilesSchema.safeParse("content" in access && jsonIn(access.content));
    if (!listing.success) throw new PermanentDownloadError("the client sent no valid listing");
    const files = repositoryFilesOf(from, listing.data, select);
    for (const [index, { url, size = 0 }] of files.entries()) this.byUrl.set(url, { index, size });
    return files;
  }

  readonly get: FileFetcher = async (wanted) => {
    const file = this.byUrl.get(wanted.url);
    if (file === undefined) throw new PermanentDownloadError("it is not in the listing");
    const access = await this.ask(file.index, Math.min(file.size, MAX_HUB_UPLOAD_BYTES), wanted.signal);
    if ("content" in access) {
      if (access.content.length !== file.size)
        throw new PermanentDownloadError(`it has ${access.content.length} bytes, not ${file.size}`);
      return Object.assign(Readable.from([Buffer.from(access.content)]), { statusCode: 200, headers: {} });
    }
    const { hostname } = new URL(access.url);
    if (closedTo([hostname], this.deps.allowedHosts) !== undefined)
      throw new PermanentDownloadError(`its link leads to ${hostname}, which this provider does not allow`);
    return this.deps.get({ ...wanted, url: access.url, isSigned: true });
  };

  private async ask(
    ...request: Parameters<LinkedRepositoryDeps["ask"]>
  ): Promise<Exclude<HubFileAccess, { waitSeconds: number }>> {
    const access = await this.deps.ask(...request);
    if ("waitSeconds" in access) throw new RateLimitError(access.waitSeconds);
    return access;
  }
}

function jsonIn(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    return undefined;
  }
}
