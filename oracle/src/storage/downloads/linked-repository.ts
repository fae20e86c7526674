import {
  closedTo,
  type HubFileAccess,
  hubFilesSchema,
  MAX_HUB_LISTING_BYTES,
  MAX_HUB_UPLOAD_BYTES,
  type Selection,
} from "@dekuper/protocol";
import type { FileLink } from "../chunks/download-calls.ts";
import { PermanentDownloadError, RateLimitError } from "./failures.ts";
import { type RemoteFile, repositoryFilesOf } from "./listing.ts";

export interface LinkedRepositoryDeps {
  /** Waits for the client to supply a file of the listing, or the listing itself. */
  readonly ask: (file: number | undefined, maxBytes: number, signal: AbortSignal) => Promise<HubFileAccess>;
  /** The provider's `internet.allow`, with its sets resolved. The envelope does not say where links lead. */
  readonly allowedHosts?: readonly string[] | undefined;
}

/**
 * Reads a private Hugging Face repository through the consumer's client. Its files keep their addresses at the Hub, and the store
 * exchanges one for a new signed URL at every request, so no signed URL is stored or can appear in an error.
 */
export class LinkedRepository {
  private readonly deps: LinkedRepositoryDeps;

  constructor(deps: LinkedRepositoryDeps) {
    this.deps = deps;
  }

  async list(from: string, select: Selection | undefined, signal: AbortSignal): Promise<RemoteFile[]> {
    const access = await this.ask(undefined, MAX_HUB_LISTING_BYTES, signal);
    const listing = hubFilesSchema.safeParse("content" in access && jsonIn(access.content));
    if (!listing.success) throw new PermanentDownloadError("the client sent no valid listing");
    return repositoryFilesOf(from, listing.data, select);
  }

  /** Waits for a link to a file of the listing, or for its content. */
  async link(
    file: { readonly index: number; readonly size: number },
    signal: AbortSignal,
  ): Promise<FileLink> {
    const access = await this.ask(file.index, Math.min(file.size, MAX_HUB_UPLOAD_BYTES), signal);
    if ("content" in access) {
      if (access.content.length !== file.size)
        throw new PermanentDownloadError(`it has ${access.content.length} bytes, not ${file.size}`);
      return { content: Buffer.from(access.content).toString("base64") };
    }
    const { hostname, href } = new URL(access.url);
    if (closedTo([hostname], this.deps.allowedHosts) !== undefined)
      throw new PermanentDownloadError(`its link leads to ${hostname}, which this provider does not allow`);
    return { url: href };
  }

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
