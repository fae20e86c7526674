/**
 * The SDK's S3 client, used for inputs, checkpoints and results. The user's credentials stay on this machine, and
 * providers receive only presigned URLs. Import this module lazily, because the AWS SDK is large.
 */

import { createReadStream } from "node:fs";
import http from "node:http";
import https from "node:https";
import {
  AbortMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
  S3ServiceException,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";
import { DekuperError, isDekuperError, NO_COPY } from "@dekuper/protocol";
import { backoff, retry } from "../../base/polling.ts";
import { type Env, encodeKey } from "./address.ts";
import { type BucketFile, IncompleteListing, listFiles } from "./listing.ts";
import { type BucketLogin, bucketLogin, loginMissingError } from "./login.ts";
import { signerLike } from "./presign.ts";

/** How long a presigned download URL is valid, in seconds. */
const PRESIGNED_URL_SECONDS = 3_600;
/** Session credentials in variables may not say when they expire. Those of an assumed role last this long by default. */
const DEFAULT_SESSION_SECONDS = 3_600;
/** Larger files use a multipart upload, for which S3 allows up to 10,000 parts. */
const UPLOAD_PART_BYTES = 16 * 2 ** 20;
const MAX_UPLOAD_PARTS = 10_000;
const REGION_LOOKUP_TIMEOUT_MS = 20_000;
const SOCKET_TIMEOUT_MS = 120_000;
/** Maximum number of tries if the bucket is busy, or a connection breaks. */
const MAX_ATTEMPTS = 6;
const PREFLIGHT_RETRY_MS = 5_000;

/** A bucket in S3 or a compatible store, opened with the consumer's own credentials. */
export class Bucket {
  private readonly name: string;
  private readonly login: BucketLogin;
  /** The bucket's base URL, without a trailing slash. */
  private readonly base: string;
  private readonly client: S3Client;
  private readonly signal: AbortSignal | undefined;

  private constructor(name: string, login: BucketLogin, base: string, signal?: AbortSignal) {
    this.name = name;
    this.login = login;
    this.base = base;
    this.signal = signal;
    this.client = createS3Client(base, login);
  }

  /** Resolves the bucket's endpoint and region. Without credentials, only a public bucket is readable. Throws `LOGIN_MISSING`. */
  static async open(name: string, env?: Env, signal?: AbortSignal): Promise<Bucket> {
    const login = await bucketLogin(env);
    const { base, region } = await locateBucket(name, login, signal);
    return new Bucket(name, { ...login, region }, base, signal);
  }

  addressOf(key: string): string {
    return `${this.base}/${encodeKey(key)}`;
  }

  /** Lists up to `most` files under a key prefix, in order. Throws `BUCKET_REFUSED` if the listing may be incomplete. */
  async list(prefix: string, most: number): Promise<BucketFile[]> {
    const { name, client } = this;
    const page = (ContinuationToken: string | undefined) =>
      client.send(
        new ListObjectsV2Command({ Bucket: name, Prefix: prefix, EncodingType: "url", ContinuationToken }),
        this.options,
      );
    return listFiles(page, prefix, most).catch((cause: unknown) => {
      const isCut = (cause as Partial<S3ServiceException>).$metadata?.httpStatusCode === 200;
      if (!(cause instanceof IncompleteListing) && !isCut) throw this.refused("", cause);
      const why = isCut ? "a page is cut off, or is no listing" : (cause as Error).message;
      throw new DekuperError(
        "BUCKET_REFUSED",
        `s3://${name}/${prefix}: the listing is not complete: ${why}.`,
        {
          details: { bucket: name, key: prefix, reason: "IncompleteListing" },
          hint: "Try again. If it fails again, check that AWS_ENDPOINT_URL names a store that has ListObjectsV2.",
          cause,
        },
      );
    });
  }

  /** Tells whether a file can be read without a login. Throws `BUCKET_REFUSED` if the bucket does not answer. */
  async isPublic(key: string): Promise<boolean> {
    const { signal = null } = this;
    const answer = await this.ask(key, fetch(this.addressOf(key), { signal, redirect: "manual" }));
    await answer.body?.cancel();
    return answer.ok;
  }

  /** Checks write permission without creating a file, by starting a multipart upload and aborting it. */
  async requireWritable(Key: string): Promise<void> {
    if (this.login.credentials === undefined) throw loginMissingError(this.login.profile);
    const file = { Bucket: this.name, Key };
    const { UploadId } = await this.ask(
      Key,
      this.client.send(new CreateMultipartUploadCommand(file), this.options),
    );
    await this.client
      .send(new AbortMultipartUploadCommand({ ...file, UploadId }), this.options)
      .catch(() => undefined);
  }

  /** Uploads a small file exactly as a provider would: to a presigned URL, and without a checksum. Throws `BUCKET_REFUSED`. */
  async requirePresignedPut(key: string): Promise<void> {
    const { query, signatures } = await this.linksTo([key], { writeSeconds: PRESIGNED_URL_SECONDS });
    const url = `${this.addressOf(key)}?${query}&X-Amz-Signature=${signatures[0]}`;
    const headers = query.includes(NO_COPY.name) ? { [NO_COPY.name]: NO_COPY.value } : {};
    const put = async (): Promise<void> => {
      const signal = AbortSignal.any([
        AbortSignal.timeout(SOCKET_TIMEOUT_MS),
        ...(this.signal ? [this.signal] : []),
      ]);
      const answer = await fetch(url, {
        method: "PUT",
        headers,
        body: new Uint8Array(1),
        redirect: "manual",
        signal,
      });
      const [{ status }, text] = [answer, await answer.text()];
      if (status === 200) return;
      const field = (tag: string): string | undefined =>
        new RegExp(`<${tag}>([ -;=-~]{1,300})`).exec(text)?.[1];
      const reason = field("Code") ?? `HTTP ${status}`;
      const why = [reason, field("Message")?.replace(/\.$/, "")].filter(Boolean).join(": ");
      throw new DekuperError(
        "BUCKET_REFUSED",
        `s3://${this.name}/${key}: a presigned upload failed: ${why}.`,
        {
          details: { bucket: this.name, key, reason },
          hint: "Providers upload this way. Check that your login may write there, that the bucket has no Object Lock, and that its policy requires no extra headers.",
          retryable: status === 429 || (status >= 500 && status !== 501),
        },
      );
    };
    const mayPass = (error: unknown): boolean => !isDekuperError(error) || error.retryable;
    await this.ask(
      key,
      retry(put, { everyMs: backoff(200, 2_000), forMs: PREFLIGHT_RETRY_MS, mayPass, signal: this.signal }),
    );
  }

  async putEmpty(Key: string): Promise<void> {
    await this.ask(
      Key,
      this.client.send(new PutObjectCommand({ Bucket: this.name, Key, Body: "" }), this.options),
    );
  }

  async remove(Key: string): Promise<void> {
    await this.ask(Key, this.client.send(new DeleteObjectCommand({ Bucket: this.name, Key }), this.options));
  }

  /** Returns up to `size` bytes of a file, or undefined if it is missing. */
  async read(Key: string, offset: number, size: number): Promise<Uint8Array | undefined> {
    const command = new GetObjectCommand({
      Bucket: this.name,
      Key,
      Range: `bytes=${offset}-${offset + size - 1}`,
    });
    try {
      return await (await this.client.send(command, this.options)).Body?.transformToByteArray();
    } catch (cause) {
      if (["NoSuchKey", "InvalidRange"].includes((cause as Error).name)) return undefined;
      throw this.refused(Key, cause);
    }
  }

  /** Presigns download URLs, or upload URLs valid for `writeSeconds`. The URLs differ only in their path and signature. */
  async linksTo(
    keys: readonly string[],
    {
      writeSeconds,
      readSeconds = PRESIGNED_URL_SECONDS,
    }: { readonly writeSeconds?: number; readonly readSeconds?: number } = {},
  ): Promise<{ readonly query: string; readonly signatures: string[] }> {
    if (this.login.credentials === undefined && writeSeconds) throw loginMissingError(this.login.profile);
    // A public bucket needs no signature, and ignores these placeholder parameters: see `linkTo`.
    if (this.login.credentials === undefined)
      return { query: "X-Public-Algorithm=none", signatures: keys.map(() => "0".repeat(64)) };
    const signing = {
      expiresIn: writeSeconds ?? readSeconds,
      signingDate: new Date(),
      unhoistableHeaders: new Set([NO_COPY.name]),
    };
    // Resolve the credentials once, so that temporary ones are not refreshed between two URLs.
    const credentials = await this.ask("", this.client.config.credentials());
    const signer = createS3Client(this.base, { ...this.login, credentials });
    if (writeSeconds && this.login.endpoint !== undefined)
      signer.middlewareStack.add(
        (next) => (args) => {
          (args.request as { headers: Record<string, string> }).headers[NO_COPY.name] = NO_COPY.value;
          return next(args);
        },
        { step: "build" },
      );
    const [Key] = keys;
    if (Key === undefined) return { query: "", signatures: [] };
    const file = { Bucket: this.name, Key };
    const link = writeSeconds
      ? getSignedUrl(signer, new PutObjectCommand(file), signing)
      : getSignedUrl(signer, new GetObjectCommand(file), signing);
    const sample = new URL(await this.ask(Key, link));
    const headers = { [NO_COPY.name]: NO_COPY.value };
    const sign = signerLike(sample, writeSeconds ? "PUT" : "GET", credentials.secretAccessKey, headers);
    const root = new URL(`${this.base}/`).pathname;
    const pairs = sample.search.slice(1).split("&");
    return {
      query: pairs.filter((pair) => !pair.startsWith("X-Amz-Signature=")).join("&"),
      signatures: keys.map((key) => sign(root + encodeKey(key))),
    };
  }

  /** Returns the Unix time at which temporary credentials expire, or undefined for permanent ones. */
  async loginExpiry(): Promise<number | undefined> {
    const { sessionToken, expiration } = await this.ask("", this.client.config.credentials());
    if (expiration !== undefined) return Math.floor(expiration.getTime() / 1000);
    return sessionToken ? Math.floor(Date.now() / 1000) + DEFAULT_SESSION_SECONDS : undefined;
  }

  /** Returns the variables with which another machine opens this bucket. */
  async loginEnv(): Promise<Record<string, string>> {
    const { accessKeyId, secretAccessKey } = await this.ask("", this.client.config.credentials());
    const { region, endpoint, isVirtualHosted } = this.login;
    return {
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
      AWS_REGION: region,
      ...(endpoint && { AWS_ENDPOINT_URL: endpoint }),
      ...(isVirtualHosted && { DEKUPER_S3_ADDRESSING_STYLE: "virtual" }),
    };
  }

  /** Uploads a file of `size` bytes atomically. A large file uses a multipart upload. */
  async put(Key: string, path: string, size: number, onSent: (bytes: number) => void): Promise<void> {
    const upload = new Upload({
      client: this.client,
      params: { Bucket: this.name, Key, Body: createReadStream(path), ContentLength: size },
      partSize: Math.max(UPLOAD_PART_BYTES, Math.ceil(size / MAX_UPLOAD_PARTS)),
    });
    let sent = 0;
    upload.on("httpUploadProgress", ({ loaded = sent }) => {
      onSent(loaded - sent);
      sent = loaded;
    });
    const abort = () => void upload.abort();
    this.signal?.throwIfAborted();
    this.signal?.addEventListener("abort", abort);
    await this.ask(Key, upload.done()).finally(() => this.signal?.removeEventListener("abort", abort));
  }

  private get options(): { abortSignal?: AbortSignal } {
    return this.signal ? { abortSignal: this.signal } : {};
  }

  private ask<Answer>(key: string, request: Promise<Answer>): Promise<Answer> {
    return request.catch((cause: unknown) => Promise.reject(this.refused(key, cause)));
  }

  /** Makes the error for a failed request, with the bucket's own message. */
  private refused(key: string, cause: unknown): unknown {
    const { name, login, signal } = this;
    if (signal?.aborted) return signal.reason;
    if (isDekuperError(cause)) return cause;
    if (cause instanceof Error && cause.name.endsWith("ProviderError"))
      return loginMissingError(login.profile, cause);
    const answer = cause instanceof S3ServiceException ? cause : undefined;
    if (login.credentials === undefined && answer?.$metadata.httpStatusCode === 403)
      return loginMissingError(login.profile);
    const why = answer
      ? `${answer.name}: ${answer.message.replace(/\.$/, "")}`
      : `${new URL(this.base).host} does not answer: ${cause instanceof Error ? cause.message.split("\n")[0] : cause}`;
    return new DekuperError("BUCKET_REFUSED", `s3://${name}/${key}: ${why}.`, {
      details: { bucket: name, key, ...(answer && { reason: answer.name }) },
      cause,
    });
  }
}

function createS3Client(base: string, { credentials, region }: BucketLogin): S3Client {
  const scheme = { name: "sigv4", signingName: "s3", signingRegion: region, disableDoubleEncoding: true };
  return new S3Client({
    region,
    endpointProvider: () => ({
      url: new URL(base),
      properties: { authSchemes: [{ ...scheme, properties: {} }] },
    }),
    ...(credentials
      ? { credentials }
      : {
          credentials: { accessKeyId: "", secretAccessKey: "" },
          signer: { sign: async (request) => request },
        }),
    maxAttempts: MAX_ATTEMPTS,
    // Many compatible stores refuse the checksums that AWS's library would add.
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    // `useProxy` replaces these agents with ones that honour HTTPS_PROXY. A named import would keep the old agents.
    requestHandler: {
      httpAgent: http.globalAgent,
      httpsAgent: https.globalAgent,
      socketTimeout: SOCKET_TIMEOUT_MS,
    },
  });
}

/** Returns a bucket's base URL and region. AWS reports the region of any bucket without credentials. */
export async function locateBucket(
  name: string,
  {
    endpoint,
    region: usual,
    isVirtualHosted,
  }: Pick<BucketLogin, "endpoint" | "region"> & Partial<BucketLogin>,
  signal?: AbortSignal,
  request: typeof fetch = fetch,
): Promise<{ readonly base: string; readonly region: string }> {
  const store = endpoint?.replace(/\/+$/, "");
  if (store !== undefined)
    return {
      base: isVirtualHosted ? store.replace("://", `://${name}.`) : `${store}/${name}`,
      region: usual,
    };
  const until = AbortSignal.any([AbortSignal.timeout(REGION_LOOKUP_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const asked = { method: "HEAD", redirect: "manual", signal: until } as const;
  const answer = await request(`https://s3.amazonaws.com/${name}`, asked).catch(() => undefined);
  signal?.throwIfAborted();
  const region = answer?.headers.get("x-amz-bucket-region") ?? usual;
  const host = `s3.${region}.amazonaws.com`;
  // The wildcard certificate does not cover bucket names with a dot.
  return { base: name.includes(".") ? `https://${host}/${name}` : `https://${name}.${host}`, region };
}
