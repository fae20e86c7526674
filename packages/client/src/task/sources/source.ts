/**
 * The interface for inputs that are given as URLs. With a `ProviderFetchedSource`, the client only pins the input to a fixed
 * version and the provider downloads it. With a `ClientFetchedSource`, the client downloads the files and uploads them like a local
 * folder.
 */

import type { InputLinks, RemoteInput, TaskFile, WantedLinks } from "@dekuper/protocol";
import type { HubLogin } from "./hub-files.ts";
import type { EarlierRuns, RunInputs } from "./run-inputs.ts";

/** One entry of a task file's `inputs`. */
export interface TaskFileInput {
  readonly from: string;
  readonly to?: string | undefined;
  readonly include?: string[] | undefined;
  readonly exclude?: string[] | undefined;
  readonly split?: boolean | undefined;
}

/** The context available to a source when it pins an input. */
export interface SourceContext {
  readonly file: TaskFile;
  /** The user's environment. By default, credentials come from the process's environment, and task variables get none. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined;
  /** @internal Reads this machine's login for Hugging Face. A browser has none, and cannot read the Hub's redirects. */
  readonly hubLogin?: (() => Promise<HubLogin>) | undefined;
  /** @internal Called before that login is used for a repository. It throws to refuse. */
  readonly beforeLogin?: ((address: string) => Promise<void>) | undefined;
  readonly runs?: EarlierRuns | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Default: `fetch`. */
  readonly request?: typeof fetch | undefined;
}

/** Creates presigned URLs for as many files as fit into one request. They expire within an hour. */
export type PresignUrls = (wanted: WantedLinks) => Promise<InputLinks>;

/** An input pinned to a fixed version, in a form that providers understand. */
export type PinnedInput =
  /** An input that the provider downloads. A private one needs `sign` or `hubLogin` to create presigned URLs. */
  | {
      readonly remote: RemoteInput;
      /** @internal The size of each of its files, if they were listed. */
      readonly fileSizes?: readonly number[] | undefined;
      readonly sign?: PresignUrls;
      readonly hubLogin?: HubLogin | undefined;
    }
  /** The output of an earlier run, which is copied between nodes. */
  | { readonly earlier: RunInputs };

/** A local copy of one version of an input. */
export interface Checkout {
  readonly folder: string;
  /** The default destination under /input. */
  readonly name: string;
  /** The input's URL, without the version and any password or token. */
  readonly address: string;
  readonly commit: string;
}

interface UrlSource {
  /** Matches the URLs that this source handles. */
  readonly pattern: RegExp;
  /** An example of the URL syntax, for error messages. */
  readonly usage: string;
}

/** A source whose files the provider downloads. */
export interface ProviderFetchedSource extends UrlSource {
  /** Matches the part of a URL that follows the input's name, such as a version. */
  readonly suffix?: RegExp;
  pin(input: TaskFileInput, context: SourceContext): Promise<PinnedInput>;
}

/** A source whose files the client downloads and then uploads like a local folder. */
export interface ClientFetchedSource extends UrlSource {
  checkOut(from: string, signal?: AbortSignal): Promise<Checkout>;
}

/** A handler for one kind of input URL, such as `s3://`. */
export type InputSource = ProviderFetchedSource | ClientFetchedSource;

/** Returns the last segment of a path, or `download` if there is none. */
export const downloadNameOf = (path: string): string => path.split("/").findLast(Boolean) ?? "download";
