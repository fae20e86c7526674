/** The messages with which the store process downloads remote inputs. Its side is agent/internal/store/downloads.go. */

import type { Digest } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { PrivateHost } from "../../cluster/driver.ts";

/** What the requests for one input may reach, and their login. */
export interface SourceAccess {
  /** The provider's own CIDR ranges, which tasks must not reach. */
  readonly own: readonly string[];
  /** The hosts in the provider's private network that tasks may reach, and their CA certificates in PEM format. */
  readonly opened?: readonly PrivateHost[] | undefined;
  readonly privateCa?: string | undefined;
  /** A Hugging Face access token. It is never sent to another host. */
  readonly token?: string | undefined;
}

/** A permanent failure, or a rate limit. Other failures are thrown, and may be retried. */
export type SourceFailure = { readonly unfit: string } | { readonly waitSeconds: number };

/** A page of a repository's listing, with its `Link` header. */
export interface ListingPage {
  readonly text: string;
  readonly link: string;
}

export interface DownloadRequest extends SourceAccess {
  readonly pin: string;
  /** The seed and salt of the key that encrypts the input. */
  readonly seed: Hex;
  readonly salt: Hex;
  /** True if each request needs a new link from the client. */
  readonly isLinked: boolean;
}

export interface FileToDownload {
  /** The file's position in the input's listing. */
  readonly index: number;
  readonly url: string;
  /** In bytes, or -1 if it is unknown. */
  readonly size: number;
  readonly etag?: string | undefined;
  /** The expected hash, if known. `head` is a prefix that is hashed before the content, such as git's blob header. */
  readonly hash?:
    | { readonly kind: "sha256" | "sha1" | "md5"; readonly hex: string; readonly head?: string }
    | undefined;
}

/** A presigned URL, or the file's content in base64. */
export type FileLink = { readonly url: string } | { readonly content: string };

export interface DownloadedFile {
  readonly index: number;
  /** Unset for an empty file. */
  readonly pieces?: readonly { readonly chunk: Digest; readonly offset: number; readonly length: number }[];
}

/** The functions that the store calls while it downloads an input. */
export interface DownloadCallbacks {
  /** Returns one file, or several small ones that fit into one chunk, or none at the end. */
  nextBatch(): Promise<readonly FileToDownload[]>;
  /** Waits for a replacement of a private file's URL. */
  link(file: Pick<FileToDownload, "index" | "url">): Promise<FileLink | SourceFailure>;
  /** Makes room for a chunk with this much content, or throws. */
  reserve(bytes: number): Promise<void>;
  /** Reports files that are complete and verified. */
  stored(files: readonly DownloadedFile[]): Promise<void>;
  /** `problem` is the error that is being retried, or empty. */
  progress(now: { readonly received: number; readonly problem: string }): Promise<void>;
}

/** A call to one of the `DownloadCallbacks`. */
export interface DownloadCall {
  readonly name: keyof DownloadCallbacks;
  readonly request: unknown;
}
