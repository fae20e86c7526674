import { z } from "zod";
import { count, passthroughObject } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { pathProblem } from "../sealed/path.ts";
import { selectionSchema } from "./selection.ts";

const HUGGING_FACE_URL_PATTERN = /^hf:\/\/(datasets\/)?[\w.-]+(\/[\w.-]+)?@[0-9a-f]{40}$/;
/** The URL must not contain credentials, because every node that is asked for a price can read it. */
const PINNED_URL_PATTERN = /^https?:\/\/[^\s#/?\\@]+([/?][^\s#]*)?#(sha256|listing)=[0-9a-f]{64}$/;
/** Maximum total size of the presigned URLs in one request, in bytes. */
export const MAX_LINK_BYTES = 96 * 1024;

/**
 * Inputs that the provider downloads itself: a Hugging Face repository at a commit, a file with its SHA-256, or a bucket
 * folder with the SHA-256 of its listing. They are fetched before the order is placed, unless they need a token. Bucket
 * folders are private. See `inputLinksSchema`.
 */
export const remoteInputsSchema = z
  .array(
    passthroughObject({
      from: z
        .string()
        .max(512)
        .refine(
          (from) => HUGGING_FACE_URL_PATTERN.test(from) || PINNED_URL_PATTERN.test(from),
          "expected hf://NAME@COMMIT or https://...#sha256=HEX",
        ),
      /** The destination path under /input. */
      to: z
        .string()
        .max(255)
        .refine((path) => pathProblem(path) === undefined),
      /** Which files of the repository to download. If unset, all of them. */
      select: selectionSchema.optional(),
      /**
       * The size of a private or gated repository. The provider downloads it through the client's `hubLinks`, or else after
       * the order is placed, with the task's `HF_TOKEN`.
       */
      privateBytes: count(2 ** 50).optional(),
      /** The number of workers, at all providers, among which the files are divided. If unset, each gets all of them. */
      split: count(MAX_WORKERS).min(2).optional(),
    }),
  )
  .min(1)
  .max(8);
export type RemoteInput = z.output<typeof remoteInputsSchema>[number];

/** A batch of presigned URLs that let the provider download files of a bucket folder. They expire within an hour. */
export const inputLinksSchema = z.object({
  /** The remote input's URL. Everything before its `#` is the prefix of each presigned URL. */
  from: z.string().max(512),
  /** The zero-based index of this batch's first file, out of `total` files in the input. */
  first: count(2 ** 32),
  total: count(2 ** 32).min(1),
  /** The query string that all the presigned URLs share. */
  query: z.string().max(8_192),
  files: z
    .array(
      z.object({
        /** The URL-encoded path, such as `/train/a%20b.bin`. It is empty if `from` itself is the file. */
        path: z.string().max(4_096),
        size: count(2 ** 50),
        /** Identifies the object's version. It is the file's MD5, unless the bucket encrypts with customer-managed keys. */
        etag: z.string().regex(/^[\w./+=-]{1,128}$/),
        signature: z.string().regex(/^[0-9a-f]{64}$/),
      }),
    )
    .min(1),
});
export type InputLinks = z.output<typeof inputLinksSchema>;

/**
 * Assembles a file's presigned URL. `base` is the input's URL up to the `#`. The signature parameter takes its prefix from
 * the query's algorithm parameter, such as `X-Goog` from `X-Goog-Algorithm`. The default is S3's `X-Amz`.
 */
export function linkTo(
  base: string,
  query: InputLinks["query"],
  { path, signature }: Pick<InputLinks["files"][number], "path" | "signature">,
): string {
  const [, prefix = "X-Amz"] = /(?:^|&)(X-[A-Za-z]+)-Algorithm=/.exec(query) ?? [];
  return `${base}${path}?${query}&${prefix}-Signature=${signature}`;
}

/** A provider's request for an input's next batch of presigned URLs, starting at file index `first`. */
export const wantedLinksSchema = inputLinksSchema.pick({ from: true, first: true });
export type WantedLinks = z.output<typeof wantedLinksSchema>;

/** Tells whether an input is in a private bucket, so that the provider needs presigned URLs for it. */
export const needsLinks = ({ from }: RemoteInput): boolean => from.includes("#listing=");

/** Tells whether an input needs the consumer's Hugging Face token, or links that were made with it. */
export const needsToken = ({ privateBytes }: RemoteInput): boolean => privateBytes !== undefined;

/** Tells whether each worker downloads only its own share of an input. */
export const isSplit = ({ split }: RemoteInput): boolean => split !== undefined;

/** Returns the size of the inputs in private and gated Hugging Face repositories, in bytes. */
export const privateBytesOf = (inputs: readonly RemoteInput[] = []): number =>
  inputs.reduce((sum, { privateBytes = 0 }) => sum + privateBytes, 0);

/** Tells whether an input in a task file is on the Internet. */
export const isRemote = (from: string): boolean => /^[a-z][a-z0-9+.-]+:\/\//i.test(from);

/** Returns the hosts that a provider must allow for a task's inputs, its checkpoints and its `network`. */
export function destinationsOf(task: {
  readonly network?: readonly string[] | undefined;
  readonly remoteInputs?: readonly RemoteInput[] | undefined;
  readonly bucketHost?: string | undefined;
}): readonly string[] {
  const hosts = task.remoteInputs?.map(({ from }) =>
    from.startsWith("hf:") ? "huggingface" : new URL(from).hostname,
  );
  return [...(task.network ?? []), ...(hosts ?? []), ...(task.bucketHost ? [task.bucketHost] : [])];
}
