/**
 * The HTTP client for remote inputs. Consumers choose the URLs, so every request and redirect is restricted to public
 * addresses and to the private hosts that the provider allows. Failures are classified so that the caller knows whether to
 * retry, wait, renew the URL or give up.
 */

import { Agent, type IncomingMessage, request } from "node:http";
import { request as requestSecurely } from "node:https";
import { isIP } from "node:net";
import type { Readable } from "node:stream";
import { createSecureContext, getCACertificates } from "node:tls";
import { HUGGING_FACE_URL } from "@dekuper/protocol/internal";
import { guardedAgent, isPublicAddress, openLookup } from "@dekuper/protocol/node";
import { containsAddress, toBlockList } from "../../base/ip-ranges.ts";
import type { PrivateHost } from "../../cluster/driver.ts";

/** A request fails if no data arrives for this long. */
const IDLE_TIMEOUT_MS = 30_000;
const MAX_REDIRECTS = 5;
const MAX_RATE_LIMIT_WAIT_SECONDS = 600;
/** What object stores and CDNs answer to an expired signature. */
const EXPIRED_STATUSES: ReadonlySet<number> = new Set([400, 401, 403, 410]);
const MAIL_PORT = "25";
/** Tells whether an HTTP status indicates a busy server or a temporary fault, so that a retry may succeed. */
const isRetryableStatus = (status: number) =>
  status === 408 || status === 425 || status === 429 || status >= 500;

/** A permanent error: retrying would not help. */
export class PermanentDownloadError extends Error {}

/** Thrown when a private file's presigned URL has expired. */
export class UrlExpiredError extends Error {}

/** Thrown when the server's rate limit is reached. `seconds` is how long to wait. */
export class RateLimitError extends Error {
  readonly seconds: number;

  constructor(seconds: number) {
    super("its rate limit is reached");
    this.seconds = Math.min(seconds, MAX_RATE_LIMIT_WAIT_SECONDS);
  }
}

export interface FileRequest {
  /** The URL may be presigned, so pass it through `withoutQuery` before showing it. */
  readonly url: string;
  /** Offset of the first byte to fetch. */
  readonly offset?: number;
  /** Offset of the last byte to fetch. Default: the end of the file. */
  readonly last?: number | undefined;
  /** The ETag that the object must still have, sent as `If-Match`. */
  readonly etag?: string | undefined;
  /** True for a signed URL of Hugging Face, which is renewed if it is refused. */
  readonly isSigned?: boolean;
  /** A Hugging Face access token. It is never sent to another host, even after a redirect. */
  readonly token?: string | undefined;
  readonly signal: AbortSignal;
}

/** Requests a file, and resolves with a response whose status is 200 or 206. */
export type FileFetcher = (
  wanted: FileRequest,
) => Promise<Readable & Pick<IncomingMessage, "statusCode" | "headers">>;

/** Sends a single GET request, without following redirects. */
type RequestSender = (
  url: URL,
  headers: Record<string, string>,
  signal: AbortSignal,
) => Promise<IncomingMessage>;

/**
 * Returns a request function that connects only to IP addresses that `isOpen` allows, whatever a host name resolves to.
 * agent/internal/store/egress.go applies the same checks to buckets. `isDirect` bypasses the daemon's proxy.
 */
function createRestrictedSender(
  isOpen: (address: string) => boolean,
  privateCa?: string,
  isDirect = false,
): RequestSender {
  const refuse = (host: string, address: string) =>
    new PermanentDownloadError(`${host} leads to ${address}, which tasks may not reach`);
  const kept = { keepAlive: true, lookup: openLookup(isOpen, refuse), timeout: IDLE_TIMEOUT_MS };
  const trust = privateCa && {
    secureContext: createSecureContext({ ca: [...getCACertificates(), privateCa] }),
  };
  // Plain HTTP never uses the proxy: only a certificate would show that it has not resolved a name to a private address.
  const agent = new Agent(kept);
  const secure = guardedAgent(kept.lookup, { ...kept, ...trust }, isDirect ? {} : process.env);

  return async (url, headers, signal) => {
    const host = url.hostname.replace(/^\[|\]$/g, "");
    if (isIP(host) > 0 && !isOpen(host)) throw refuse(url.host, host); // IP literals skip the DNS check.
    if (url.port === MAIL_PORT) throw new PermanentDownloadError("port 25 is closed for all tasks");
    if (url.protocol === "https:") await secure.check(host);
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
    const asked =
      url.protocol === "https:"
        ? requestSecurely(url, { agent: secure.agent, headers, signal })
        : request(url, { agent, headers, signal });
    asked.setTimeout(IDLE_TIMEOUT_MS, () =>
      asked.destroy(new Error(`it was silent for ${IDLE_TIMEOUT_MS / 1000} s`)),
    );
    asked.once("response", resolve).on("error", reject);
    asked.end();
    return promise;
  };
}

/** The hosts in the provider's private network that tasks may reach, and their CA certificates in PEM format. */
export interface AllowedPrivateHosts {
  readonly hosts: readonly PrivateHost[];
  readonly ca?: string | undefined;
}

/**
 * Creates a `FileFetcher` that can reach only public addresses outside the provider's `own` addresses and CIDR ranges, and each
 * allowed private host on its configured port. The same rules apply to redirects.
 */
export function createFileFetcher(
  own: ReadonlySet<string> = new Set(),
  opened: AllowedPrivateHosts = { hosts: [] },
): FileFetcher {
  const closed = toBlockList([...own]);
  const isPublic = (address: string): boolean =>
    isPublicAddress(address) && !containsAddress(closed, address);
  const askPublic = createRestrictedSender(isPublic);
  const askOpened = new Map<PrivateHost, RequestSender>();
  const ask: RequestSender = (url, ...rest) => {
    const port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
    const host = opened.hosts.find((one) => one.host === url.hostname && one.port === port);
    if (host === undefined) return askPublic(url, ...rest);
    // Like a pod, connect to a private address directly: an outbound proxy may have no route to it.
    const request =
      askOpened.get(host) ??
      createRestrictedSender(
        (address) => isPublic(address) || host.addresses.includes(address),
        opened.ca,
        !host.addresses.every(isPublic),
      );
    askOpened.set(host, request);
    return request(url, ...rest);
  };
  return async ({ url: address, offset = 0, last, etag, isSigned, token, signal }) => {
    const headers = {
      "user-agent": "dekuper",
      ...((offset > 0 || last !== undefined) && { range: `bytes=${offset}-${last ?? ""}` }),
      ...(etag !== undefined && { "if-match": `"${etag}"` }),
    };
    let url = new URL(address);
    for (let hops = 0; hops <= MAX_REDIRECTS; hops++) {
      const login =
        token && url.origin === HUGGING_FACE_URL ? { authorization: `Bearer ${token}` } : undefined;
      const answer = await ask(url, { ...headers, ...login }, signal);
      const { statusCode = 0, headers: said } = answer;
      if (statusCode === 200 || statusCode === 206) return answer;
      const code = etag !== undefined && statusCode < 500 ? await errorCodeOf(answer) : undefined;
      answer.destroy();
      if (statusCode >= 300 && statusCode < 400 && said.location !== undefined) {
        url = new URL(said.location, url);
        if (!/^https?:$/.test(url.protocol))
          throw new PermanentDownloadError(`it leads to a ${url.protocol} address`);
        continue;
      }
      if (statusCode === 412) throw new PermanentDownloadError("it has changed since the task was read");
      if (code === "InvalidObjectState") throw new PermanentDownloadError("it is archived: restore it first");
      // A presigned URL also expires when the temporary credentials that signed it do.
      if (
        (statusCode === 403 && etag !== undefined) ||
        (isSigned && EXPIRED_STATUSES.has(statusCode)) ||
        code === "ExpiredToken"
      )
        throw new UrlExpiredError("the link to it has expired");
      const seconds = Number(/\bt=(\d+)/.exec(String(said.ratelimit))?.[1] ?? said["retry-after"]);
      if (statusCode === 429 && seconds > 0) throw new RateLimitError(seconds);
      throw isRetryableStatus(statusCode)
        ? new Error(`it answered ${statusCode}`)
        : new PermanentDownloadError(`it answered ${statusCode}`);
    }
    throw new PermanentDownloadError(`it leads elsewhere more than ${MAX_REDIRECTS} times`);
  };
}

/** Reads the S3 error code from the start of a response body. */
async function errorCodeOf(answer: IncomingMessage): Promise<string | undefined> {
  let text = "";
  for await (const bytes of answer) {
    text += bytes;
    if (text.length > 1024) break;
  }
  return /<Code>(\w+)</.exec(text)?.[1];
}

/** Strips the query from a URL for use in error messages, because a signature in it would grant access to the file. */
export const withoutQuery = (url: string): string => url.split("?")[0] ?? "";
