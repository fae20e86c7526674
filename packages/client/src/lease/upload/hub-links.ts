import {
  DekuperError,
  type HubFileAccess,
  type HubLink,
  isDekuperError,
  MAX_HUB_LINKS,
  MAX_HUB_LINKS_BYTES,
  needsToken,
  type RemoteInput,
  type WantedHubLink,
} from "@dekuper/protocol";
import { base64 } from "@scure/base";
import { stringToBytes } from "viem";
import {
  type HubLogin,
  HubRateLimit,
  HubReader,
  type HubReaderOptions,
} from "../../task/sources/hub-files.ts";

/** The bytes that one link adds to a request, besides its URL or content. */
const LINK_OVERHEAD_BYTES = 100;

const keyOf = ({ input, file }: WantedHubLink): string => `${input} ${file}`;

/**
 * Supplies one node with the files of a task's private Hugging Face inputs, and with nothing else that the token can read. It
 * asks the Hub in the background, because a node drops the pods and the downloads of a client that stops polling.
 */
export class HubLinkSupplier {
  /** Set once a file cannot be supplied. */
  failure: Error | undefined;
  readonly #readers: readonly (HubReader | undefined)[];
  /** The files that the node wants. The value is undefined until the Hub has answered. */
  readonly #files = new Map<string, HubFileAccess | undefined>();
  #wanted: readonly WantedHubLink[] = [];

  constructor(inputs: readonly RemoteInput[], login: HubLogin, options?: HubReaderOptions) {
    this.#readers = inputs.map((input) =>
      needsToken(input) ? new HubReader(input, login, options) : undefined,
    );
  }

  /** Starts to get what the node has asked for in its latest answer. */
  want(wanted: readonly WantedHubLink[] = []): void {
    this.#wanted = wanted;
    const keys = new Set(wanted.map(keyOf));
    for (const [key, access] of this.#files)
      if (access !== undefined && !keys.has(key)) this.#files.delete(key);
    for (const one of wanted) {
      const key = keyOf(one);
      if (this.#files.has(key) || this.#files.size >= MAX_HUB_LINKS) continue;
      this.#files.set(key, undefined);
      this.#open(one).then(
        (access) => this.#files.set(key, access),
        (error: Error) => {
          if (error instanceof HubRateLimit) this.#files.set(key, { waitSeconds: error.seconds });
          else this.failure ??= error;
        },
      );
    }
  }

  /** Asks the Hub again for the files that failed while this machine was offline. */
  resume(): void {
    if (!isDekuperError(this.failure) || !this.failure.retryable) return;
    this.failure = undefined;
    for (const [key, access] of this.#files) if (access === undefined) this.#files.delete(key);
  }

  /** Returns as much of what is ready as fits into one request. */
  take(): HubLink[] {
    const links: HubLink[] = [];
    let room = MAX_HUB_LINKS_BYTES;
    for (const wanted of this.#wanted) {
      const access = this.#files.get(keyOf(wanted));
      if (access === undefined) continue;
      room -= LINK_OVERHEAD_BYTES + ("url" in access ? JSON.stringify(access.url).length : 0);
      if (room < 4) break;
      if ("content" in access) {
        const end = wanted.offset + 3 * Math.floor(room / 4);
        const bytes = base64.encode(access.content.subarray(wanted.offset, end));
        room -= bytes.length;
        links.push({ ...wanted, bytes, isLast: end >= access.content.length });
      } else {
        this.#files.delete(keyOf(wanted)); // a node that asks again needs a new one
        links.push({ ...wanted, ...access });
      }
    }
    return links;
  }

  async #open({ input, file }: WantedHubLink): Promise<HubFileAccess> {
    const reader = this.#readers[input];
    if (reader !== undefined) {
      const files = await reader.list();
      if (file === undefined) return { content: stringToBytes(JSON.stringify(files)) };
      const listed = files[file];
      if (listed !== undefined) return reader.open(listed);
    }
    throw new DekuperError("MESSAGE_INVALID", "The provider wants a link to a file that is no input.");
  }
}
