import type { AccessItem } from "../../model/access.ts";

/** An item as the loader finds it, before the project's approvals are consulted. */
export interface AccessRequest extends Omit<AccessItem, "grant"> {
  /** Tells apart two items with the same `source`, if the rest of their address is secret. */
  readonly digest?: string;
  /** Set if the item needs no approval. */
  readonly grant?: "typed" | "implied" | undefined;
}

/** What the user has asked for in person, on the command line or in a program's options. */
export interface TypedAccess {
  /** Absolute paths and patterns, and addresses such as `s3://bucket/data`. */
  readonly inputs?: readonly string[] | undefined;
  /** The absolute paths that were inferred from a typed command. They are granted as far as they stay within `folder`. */
  readonly inferred?: { readonly folder: string; readonly inputs: readonly string[] } | undefined;
  /** The absolute paths of inputs that Dekuper has written itself. They count as the project's own. */
  readonly generated?: readonly string[] | undefined;
  /** The kinds of finding that the user allows. */
  readonly allow?: readonly string[] | undefined;
  readonly variables?: readonly string[] | undefined;
  /** These replace the task file's fields of the same names. */
  readonly after?: string | undefined;
  readonly only?: readonly string[] | undefined;
  readonly project?: string | undefined;
  readonly output?: string | undefined;
}

export const keyOf = ({ kind, source, digest }: Pick<AccessRequest, "kind" | "source" | "digest">): string =>
  JSON.stringify([kind, source, digest]);

export const typedIf = (isTyped: boolean | undefined): "typed" | undefined => (isTyped ? "typed" : undefined);
