import type { InputLinks, RemoteInput, TaskFile, WantedLinks } from "@dekuper/protocol";
import type { EarlierRuns, RunInputs } from "./run-inputs.ts";

/** One entry of a task file's `inputs`. */
export interface WrittenInput {
  readonly from: string;
  readonly to?: string | undefined;
  readonly include?: string[] | undefined;
  readonly exclude?: string[] | undefined;
  readonly split?: boolean | undefined;
}

/** What a source may use. */
export interface SourceContext {
  readonly file: TaskFile;
  /** The user's environment. Default: that of the process for logins, and none for the task's variables. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined;
  readonly runs?: EarlierRuns | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Default: `fetch`. */
  readonly request?: typeof fetch | undefined;
}

/** Makes links to as many files as fit into one request. They expire within an hour. */
export type SignLinks = (wanted: WantedLinks) => Promise<InputLinks>;

/** An input at a fixed version, in a form that providers know. */
export type PinnedInput =
  /** The provider downloads it. A private one needs `sign`. */
  | { readonly remote: RemoteInput; readonly sign?: SignLinks }
  /** It travels from node to node. */
  | { readonly earlier: RunInputs };

/** The files of one version of an input, on this machine. */
export interface Checkout {
  readonly folder: string;
  /** Its path below /input, unless the task file gives one. */
  readonly name: string;
  /** The input without its version, and without a password or token. */
  readonly address: string;
  readonly commit: string;
}

interface Addressed {
  /** Matches the addresses of this kind. */
  readonly pattern: RegExp;
  /** How to write one, for errors. */
  readonly usage: string;
}

/** A source from which the provider gets the files. */
export interface FetchedSource extends Addressed {
  /** Matches what follows the input's name in an address, such as a version. */
  readonly suffix?: RegExp;
  pin(input: WrittenInput, context: SourceContext): Promise<PinnedInput>;
}

/** A source from which the client gets the files, and sends them like a folder. */
export interface SentSource extends Addressed {
  checkOut(from: string, signal?: AbortSignal): Promise<Checkout>;
}

/** A kind of input that has an address, such as `s3://`. */
export type InputSource = FetchedSource | SentSource;

/** Returns the last name in a path, or `download` if it has none. */
export const lastNameOf = (path: string): string => path.split("/").findLast(Boolean) ?? "download";
