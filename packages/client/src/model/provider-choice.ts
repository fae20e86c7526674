import { checksummed, DekuperError, onCommandLine, type TaskFile } from "@dekuper/protocol";
import type { Address } from "viem";

/** Restricts which providers may receive a task and its data. The client applies it. Nodes learn only `interruptible`. */
export interface ProviderChoice {
  /** If set, only these nodes may be chosen. They count as trusted, unless the user has blocked them or not approved their task file. */
  readonly only?: readonly Address[] | undefined;
  /** @internal Where `only` came from, if not from an approved task file. */
  readonly onlySource?: "option" | "earlier-run" | "unapproved" | undefined;
  /** @internal Restricts like `only`, but makes no node trusted. Use it for any list that the user has not written. */
  readonly among?: readonly Address[] | undefined;
  /** Admits strangers to this run and its replacements. A task file cannot set it. */
  readonly trust?: "anyone" | undefined;
  readonly never?: readonly Address[] | undefined;
  /** @internal The nodes that are in `never` because they host the run's controller, or that of a run which it resumes. */
  readonly controllers?: readonly Address[] | undefined;
  /**
   * A node's region, or one of its comma-separated components, must be in this list. Regions are self-declared and
   * unverified.
   */
  readonly region?: readonly string[] | undefined;
  /** Whether nodes may be chosen whose owners can preempt the run. Default: false. */
  readonly interruptible?: boolean | undefined;
}

/** Returns a task file's provider restrictions, or undefined if it has none. */
export function providerChoiceOf({
  only,
  never,
  region,
  interruptible,
}: Pick<TaskFile, "only" | "never" | "region" | "interruptible">): ProviderChoice | undefined {
  const addresses = (key: string, texts?: readonly string[]) => texts?.map((text) => checksummed(text, key));
  return mergeProviderChoices(undefined, {
    only: addresses("only", only),
    never: addresses("never", never),
    region,
    interruptible,
  });
}

/**
 * Merges two sets of restrictions. The later settings override the earlier ones, but the `never` lists are combined.
 */
export function mergeProviderChoices(
  earlier: ProviderChoice = {},
  later: ProviderChoice = {},
): ProviderChoice | undefined {
  const [only, region] = [later.only ?? earlier.only, later.region ?? earlier.region];
  const never = [...new Set([...(earlier.never ?? []), ...(later.never ?? [])])];
  const controllers = [...new Set([...(earlier.controllers ?? []), ...(later.controllers ?? [])])];
  const interruptible = later.interruptible ?? earlier.interruptible;
  const { onlySource } = later.only ? later : earlier;
  const among = later.among ?? (later.only ? undefined : earlier.among);
  const trust = later.trust ?? earlier.trust;
  const choice = {
    ...(only && { only }),
    ...(only && onlySource && { onlySource }),
    ...(among && { among }),
    ...(trust && { trust }),
    ...(never.length > 0 && { never }),
    ...(controllers.length > 0 && { controllers }),
    ...(region && { region }),
    ...(interruptible !== undefined && { interruptible }),
  };
  return Object.keys(choice).length > 0 ? choice : undefined;
}

/** Returns the choice of a run that resumes another. It inherits the restrictions, but must admit strangers itself. */
export function resumedProviderChoice(
  earlier: ProviderChoice = {},
  own: ProviderChoice = {},
): ProviderChoice | undefined {
  const isElsewhere = own.among?.some((node) => !earlier.only?.includes(node));
  const only = isElsewhere ? undefined : earlier.only;
  const onlySource = earlier.onlySource === "unapproved" ? "unapproved" : "earlier-run";
  return mergeProviderChoices({ ...earlier, only, onlySource, trust: undefined }, own);
}

/** Throws `USAGE` unless the value of a `trust` option is `anyone` or unset. */
export function checkedTrustOption(trust: unknown): ProviderChoice["trust"] {
  if (trust === undefined || trust === "anyone") return trust;
  throw new DekuperError("USAGE", `trust: got ${JSON.stringify(trust)}, expected "anyone".`, {
    hint: [onCommandLine("To trust one provider, use `dekuper trust add NODE`.")],
  });
}

/** Tells whether two sets of restrictions are equal, whether or not they spell out the defaults. */
export function isSameProviderChoice(one: ProviderChoice = {}, other: ProviderChoice = {}): boolean {
  const keyOf = ({ only, among, never = [], region, interruptible = false }: ProviderChoice): string =>
    JSON.stringify([only, among, never, region, interruptible]);
  return keyOf(one) === keyOf(other);
}
