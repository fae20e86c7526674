/**
 * Reads private and gated Hugging Face repositories with the user's token, following `huggingface_hub`. A redirect within the
 * Hub is a renamed repository or the Hub's own cache. One that leaves it is a signed URL of its CDN or of Xet's bridge, which
 * needs no token. The token goes only to the endpoint's own origin, and no error contains it or a signed URL.
 */

import {
  DekuperError,
  type HubFile,
  type HubPage,
  hubFileUrl,
  listHubFiles,
  MAX_HUB_UPLOAD_BYTES,
  MAX_HUB_URL_LENGTH,
  type Message,
  msg,
  type RemoteInput,
  subject,
} from "@dekuper/protocol";
import { concatBytes } from "viem";
import { pause } from "../../base/clock.ts";
import { LOGIN_HINT, SEND_TOKEN_HINT } from "./hub-token.ts";

/** A login for Hugging Face. It stays on this machine. */
export interface HubLogin {
  readonly endpoint: string;
  readonly token: string;
  /** This machine's token of today, for a run that has outlived the one that it began with. */
  readonly newerToken?: string | undefined;
}

export interface HubReaderOptions {
  readonly signal?: AbortSignal | undefined;
  /** Default: `fetch`. */
  readonly request?: typeof fetch | undefined;
  /** The waits before each retry after a network or server error, in milliseconds. */
  readonly retryDelays?: readonly number[] | undefined;
}

/** Thrown when the token has used up its requests for the next `seconds`. */
export class HubRateLimit extends Error {
  readonly seconds: number;

  constructor(headers: Headers) {
    super("The rate limit of Hugging Face is reached.");
    const said = /\bt\s*=\s*(\d+)/.exec(headers.get("ratelimit") ?? "")?.[1] ?? headers.get("retry-after");
    this.seconds = Math.min(Math.max(Math.ceil(Number(said)) || 10, 1), 600);
  }
}

const RETRY_DELAYS_MS = [500, 1_000, 2_000, 4_000, 8_000];
/** A request fails if no data arrives for this long. */
const IDLE_TIMEOUT_MS = 20_000;
const MAX_REDIRECTS = 10;
/** A mirror may redirect to these. Such an address is not signed, and would need the token. */
const HUB_HOSTS = ["huggingface.co", "hf.co"];

type Reply = { readonly url: string } | { readonly content: Uint8Array };

/** Reads one input. Its methods throw `HubRateLimit`, or `INPUT_MISSING`, which is retryable if the Hub is down. */
export class HubReader {
  readonly #input: Pick<RemoteInput, "from" | "select">;
  readonly #login: HubLogin;
  readonly #options: HubReaderOptions;
  /** Lets a listing continue after a rate limit. */
  readonly #pages = new Map<string, HubPage>();
  #listing: Promise<HubFile[]> | undefined;
  #token: string;

  constructor(input: Pick<RemoteInput, "from" | "select">, login: HubLogin, options: HubReaderOptions = {}) {
    this.#input = input;
    this.#login = login;
    this.#options = options;
    this.#token = login.token;
  }

  /** Lists the files that the input selects. */
  list(): Promise<HubFile[]> {
    this.#listing ??= listHubFiles(this.#login.endpoint, this.#input, {
      getPage: (url) => this.#page(url),
      fail: (why) => this.#error(why),
    }).then(
      (files) => {
        this.#pages.clear();
        return files;
      },
      (error: unknown) => {
        this.#listing = undefined;
        throw error;
      },
    );
    return this.#listing;
  }

  /** Returns a file's signed URL, or its content if the Hub serves it itself. */
  open({ path, size, oid }: Pick<HubFile, "path" | "size"> & Partial<HubFile>): Promise<Reply> {
    const name = JSON.stringify(path);
    const unsigned = (): Error => this.#error(`the Hub gives no signed link to ${name}`, SEND_TOKEN_HINT);
    return this.#get<Reply>(
      hubFileUrl(this.#login.endpoint, this.#input.from, path),
      async (headers, target, read) => {
        if (target === undefined) {
          if (size > MAX_HUB_UPLOAD_BYTES) throw unsigned();
          return { content: await read() };
        }
        const { href, hostname, protocol } = target;
        const hasToken = [this.#login.token, this.#token].some((token) => href.includes(token));
        if (
          hasToken ||
          HUB_HOSTS.includes(hostname) ||
          !/^https?:$/.test(protocol) ||
          href.length > MAX_HUB_URL_LENGTH
        )
          throw unsigned();
        // The node verifies the content too, but only after it has downloaded all of it.
        const hash = /\b[0-9a-f]{64}\b/.exec(headers.get("x-linked-etag") ?? "")?.[0] ?? oid;
        if ((oid?.length === 64 && hash !== oid) || Number(headers.get("x-linked-size") ?? size) !== size)
          throw this.#error(`the Hub's link to ${name} does not match its listing`);
        return { url: href };
      },
    );
  }

  async #page(url: string): Promise<HubPage> {
    const page =
      this.#pages.get(url) ??
      (await this.#get(url, async (headers, target, read) => {
        if (target !== undefined) throw this.#error(`its listing leads to ${target.host}`, SEND_TOKEN_HINT);
        return { body: JSON.parse(new TextDecoder().decode(await read())), link: headers.get("link") ?? "" };
      }));
    this.#pages.set(url, page);
    return page;
  }

  /** Sends a request, with retries. `use` gets the `target` of a redirect that leaves the Hub, or else can `read` the body. */
  async #get<Value>(
    url: string,
    use: (headers: Headers, target: URL | undefined, read: () => Promise<Uint8Array>) => Promise<Value>,
  ): Promise<Value> {
    const { signal, retryDelays = RETRY_DELAYS_MS } = this.#options;
    for (let attempt = 0; ; attempt++) {
      const ended = new AbortController();
      let timer: ReturnType<typeof setTimeout> | undefined;
      const onData = (): void => {
        clearTimeout(timer);
        timer = setTimeout(() => ended.abort(), IDLE_TIMEOUT_MS);
      };
      onData();
      try {
        const until = AbortSignal.any([ended.signal, ...(signal ? [signal] : [])]);
        const { answer, target } = await this.#follow(new URL(url), until);
        return await use(answer.headers, target, () => this.#read(answer, onData));
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof DekuperError || error instanceof HubRateLimit) throw error;
      } finally {
        clearTimeout(timer);
        ended.abort(); // discards an unread body
      }
      const delay = retryDelays[attempt];
      if (delay === undefined)
        throw this.#error("Hugging Face is busy or does not answer", "Try again later.", true);
      await pause(delay, signal);
    }
  }

  /** Uses GET without a range, because a store may sign a URL for only the method and the range that were asked for. */
  async #follow(first: URL, signal: AbortSignal): Promise<{ answer: Response; target?: URL }> {
    const { request = fetch } = this.#options;
    const { endpoint, newerToken } = this.#login;
    const { origin } = new URL(endpoint);
    // A mirror may pass on the Hub's own address of the next page.
    let url = first.origin === origin ? first : new URL(endpoint + first.pathname + first.search);
    for (let hops = 0; hops <= MAX_REDIRECTS && url.origin === origin; hops++) {
      const token = this.#token;
      const headers = { authorization: `Bearer ${token}` };
      const answer = await request(url.href, { headers, redirect: "manual", signal });
      if (answer.ok) return { answer };
      await this.#read(answer); // frees the connection for the next request
      const { status } = answer;
      const location = answer.headers.get("location");
      if (status < 400 && location !== null) {
        url = new URL(location, url);
        if (url.origin !== origin) return { answer, target: url };
      } else if (status === 429) throw new HubRateLimit(answer.headers);
      else if (status === 408 || status >= 500) throw new Error(`It answered ${status}.`);
      else if (newerToken && token !== newerToken) this.#token = newerToken;
      else throw this.#error(describeHubRefusal(answer), LOGIN_HINT);
    }
    throw this.#error("the Hub's redirects lead nowhere");
  }

  async #read({ body }: Response, onData?: () => void): Promise<Uint8Array> {
    const reader = body?.getReader();
    const pieces: Uint8Array[] = [];
    for (let size = 0; size <= MAX_HUB_UPLOAD_BYTES;) {
      const piece: Uint8Array | undefined = (await reader?.read())?.value;
      if (piece === undefined) return concatBytes(pieces);
      pieces.push(piece);
      size += piece.length;
      onData?.();
    }
    throw this.#error("the Hub's answer is too large");
  }

  #error(
    why: string,
    hint: Message = "Check the repository, and HF_ENDPOINT if you have set it.",
    retryable = false,
  ): DekuperError {
    const [from = ""] = this.#input.from.split("@");
    return new DekuperError("INPUT_MISSING", msg`${subject("inputs")}${from}: ${why}.`, {
      details: { field: "inputs", from },
      hint,
      retryable,
    });
  }
}

const REFUSALS = new Map([
  ["GatedRepo", "it is gated, and your token has no access"],
  ["RevisionNotFound", "it has no such revision"],
  ["EntryNotFound", "it has no such file"],
  ["EgressLimitReached", "your account has reached its download limit"],
  ["Access to this resource is disabled.", "it is disabled"],
  ["Invalid credentials in Authorization header", "your token is invalid or has expired"],
]);

/** Explains a client error. The Hub answers alike for a private repository and a missing one. */
export function describeHubRefusal({ status, headers }: Response, hasToken = true): string {
  const code = headers.get("x-error-code") ?? "";
  const why =
    (code === "GatedRepo" && !hasToken ? "it is gated, and needs the secret HF_TOKEN" : undefined) ??
    REFUSALS.get(code) ??
    REFUSALS.get(headers.get("x-error-message") ?? "") ??
    (status === 403 && hasToken ? "your token may not read it" : "it does not exist, or is private");
  return `Hugging Face answers ${status}: ${why}`;
}
