import { open } from "node:fs/promises";
import { DekuperError } from "@dekuper/protocol";
import { AwsClient, AwsV4Signer } from "aws4fetch";
import { type BucketFile, IncompleteListing, listFiles } from "./listing.ts";
import { type BucketLogin, bucketLogin, type Env } from "./login.ts";
import { textOf } from "./xml.ts";

/** How long links are valid, in seconds. */
const LINK_SECONDS = 3_600;
/** Larger files are uploaded in parts, of which S3 takes 10,000. */
const PART_BYTES = 16 * 2 ** 20;
const MOST_PARTS = 10_000;
const REGION_MS = 20_000;
/** Maximum number of retries if the bucket is busy. */
const RETRIES = 5;

/** `s3://bucket/some/path` as bucket and path. Throws `TASK_FILE_INVALID`. */
export function parseBucketAddress(
  text: string,
  field: string,
): { readonly name: string; readonly path: string } {
  const [, name, path = ""] = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?:\/(.*))?$/.exec(text) ?? [];
  if (name !== undefined) return { name, path };
  const expected = "s3://bucket/folder";
  throw new DekuperError("TASK_FILE_INVALID", `${field}: got ${text}, expected ${expected}.`, {
    details: { field, got: text, expected },
  });
}

/** A bucket in S3 or a compatible store, opened with the consumer's own login. */
export class Bucket {
  private readonly name: string;
  private readonly login: BucketLogin;
  /** Where its files lie, without a slash at the end. */
  private readonly base: string;
  private readonly client: AwsClient;
  private readonly signal: AbortSignal | undefined;

  private constructor(name: string, login: BucketLogin, base: string, signal?: AbortSignal) {
    this.name = name;
    this.login = login;
    this.base = base;
    this.client = new AwsClient({ ...login, service: "s3", retries: RETRIES });
    this.signal = signal;
  }

  /** Finds out where the bucket is. Throws `LOGIN_MISSING`. */
  static async open(name: string, env?: Env, signal?: AbortSignal): Promise<Bucket> {
    const login = await bucketLogin(env);
    const { base, region } = await placeOf(name, login, signal);
    return new Bucket(name, { ...login, region }, base, signal);
  }

  addressOf(key: string): string {
    return `${this.base}/${encodeKey(key)}`;
  }

  /** The first files whose keys begin with a prefix, in order. Throws `BUCKET_REFUSED` if some may be missing. */
  async list(prefix: string, most: number): Promise<BucketFile[]> {
    const page = async (query: URLSearchParams): Promise<string> =>
      (await this.ask("", { query })).text().catch((cause: unknown) => {
        this.signal?.throwIfAborted();
        throw new IncompleteListing("a page is cut off", { cause });
      });
    return listFiles(page, prefix, most).catch((cause: unknown) => {
      if (!(cause instanceof IncompleteListing)) throw cause;
      const { name } = this;
      const message = `s3://${name}/${prefix}: the listing is not complete: ${cause.message}.`;
      throw new DekuperError("BUCKET_REFUSED", message, {
        details: { bucket: name, key: prefix, reason: "IncompleteListing" },
        hint: "Try again. If it fails again, check that AWS_ENDPOINT_URL names a store that has ListObjectsV2.",
        cause,
      });
    });
  }

  /** Tells whether a file can be read without a login. Throws `BUCKET_REFUSED` if the bucket does not answer. */
  async isPublic(key: string): Promise<boolean> {
    const { signal = null } = this;
    const url = this.addressOf(key);
    const answer = await fetch(url, { signal, redirect: "manual" }).catch((cause: unknown) => {
      signal?.throwIfAborted();
      throw this.refused(key, `${new URL(url).host} does not answer`, "", cause);
    });
    await answer.body?.cancel();
    return answer.ok;
  }

  /** Makes an empty file. */
  async putEmpty(key: string): Promise<void> {
    await this.ask(key, { method: "PUT", body: "" });
  }

  async remove(key: string): Promise<void> {
    await this.ask(key, { method: "DELETE" });
  }

  /** Signs links to files. They differ in their path and signature only. */
  async linksTo(keys: readonly string[]): Promise<{ readonly query: string; readonly signatures: string[] }> {
    const datetime = new Date().toISOString().replace(/[:-]|\.\d{3}/g, "");
    const cache = new Map<string, ArrayBuffer>();
    let query = "";
    const signatures: string[] = [];
    for (const key of keys) {
      const url = `${this.addressOf(key)}?X-Amz-Expires=${LINK_SECONDS}`;
      const shared = { service: "s3", signQuery: true, datetime, cache };
      const signed = await new AwsV4Signer({ ...this.login, ...shared, url, method: "GET" }).sign();
      signatures.push(signed.url.searchParams.get("X-Amz-Signature") ?? "");
      signed.url.searchParams.delete("X-Amz-Signature");
      query = signed.url.search.slice(1);
    }
    return { query, signatures };
  }

  /** Uploads a file of `size` bytes, a large one in parts. It appears whole or not at all. */
  async put(key: string, path: string, size: number, onSent: (bytes: number) => void): Promise<void> {
    const file = await open(path, "r");
    try {
      const send = async (offset: number, length: number, query?: URLSearchParams) => {
        const body = new Uint8Array(length);
        for (let filled = 0; filled < length; ) {
          const { bytesRead } = await file.read(body, filled, length - filled, offset + filled);
          if (bytesRead === 0) throw new Error(`${path} became shorter while it was copied.`);
          filled += bytesRead;
        }
        const answer = await this.ask(key, { method: "PUT", body, ...(query && { query }) });
        onSent(length);
        return answer.headers.get("etag") ?? "";
      };
      if (size <= PART_BYTES) return void (await send(0, size));
      const begun = await this.ask(key, { method: "POST", query: new URLSearchParams({ uploads: "" }) });
      const uploadId = textOf(await begun.text(), "UploadId");
      const query = (more = {}) => new URLSearchParams({ ...more, uploadId });
      try {
        const length = Math.max(PART_BYTES, Math.ceil(size / MOST_PARTS));
        let parts = "";
        for (let number = 1, offset = 0; offset < size; number++, offset += length) {
          const etag = await send(
            offset,
            Math.min(length, size - offset),
            query({ partNumber: `${number}` }),
          );
          parts += `<Part><PartNumber>${number}</PartNumber><ETag>${etag}</ETag></Part>`;
        }
        const body = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
        const ended = await (await this.ask(key, { method: "POST", query: query(), body })).text();
        // S3 may find a fault after it has begun its answer.
        if (textOf(ended, "ETag") === "")
          throw this.refused(key, textOf(ended, "Message") || "it kept no file");
      } catch (error) {
        await this.ask(key, { method: "DELETE", query: query() }).catch(() => undefined); // parts cost money
        throw error;
      }
    } finally {
      await file.close();
    }
  }

  private refused(key: string, why: string, reason = "", cause?: unknown): DekuperError {
    const { name } = this;
    return new DekuperError("BUCKET_REFUSED", `s3://${name}/${key}: ${why}.`, {
      details: { bucket: name, key, ...(reason && { reason }) },
      cause,
    });
  }

  /** Sends a request. Throws `BUCKET_REFUSED` with the bucket's error message. */
  private async ask(
    key: string,
    {
      query,
      ...request
    }: { method?: string; query?: URLSearchParams; body?: Uint8Array<ArrayBuffer> | string } = {},
  ): Promise<Response> {
    const { signal = null } = this;
    const url = `${this.addressOf(key)}${query === undefined ? "" : `?${query}`}`;
    const answer = await this.client.fetch(url, { ...request, signal }).catch((cause: unknown) => {
      signal?.throwIfAborted();
      throw this.refused(key, `${new URL(url).host} does not answer`, "", cause);
    });
    if (answer.ok) return answer;
    const text = await answer.text();
    const reason = textOf(text, "Code");
    const why = [reason, textOf(text, "Message").replace(/\.$/, "")].filter(Boolean).join(": ");
    throw this.refused(key, why || `the answer is ${answer.status}`, reason);
  }
}

/** Returns a bucket's address and region. AWS tells the region of any bucket without a login. */
export async function placeOf(
  name: string,
  { endpoint, region: usual }: Pick<BucketLogin, "endpoint" | "region">,
  signal?: AbortSignal,
  request: typeof fetch = fetch,
): Promise<{ readonly base: string; readonly region: string }> {
  if (endpoint !== undefined) return { base: `${endpoint.replace(/\/+$/, "")}/${name}`, region: usual };
  const until = AbortSignal.any([AbortSignal.timeout(REGION_MS), ...(signal ? [signal] : [])]);
  const asked = { method: "HEAD", redirect: "manual", signal: until } as const;
  const answer = await request(`https://s3.amazonaws.com/${name}`, asked).catch(() => undefined);
  signal?.throwIfAborted();
  const region = answer?.headers.get("x-amz-bucket-region") ?? usual;
  const host = `s3.${region}.amazonaws.com`;
  // The wildcard certificate does not cover bucket names with a dot.
  return { base: name.includes(".") ? `https://${host}/${name}` : `https://${name}.${host}`, region };
}

/** A key as addresses and signatures write it. */
export const encodeKey = (key: string): string =>
  encodeURIComponent(key)
    .replaceAll("%2F", "/")
    .replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
