import type { TaskFile } from "@dekuper/protocol";
import { checksummed } from "@dekuper/protocol/internal";
import type { Address } from "viem";

/** Restricts which providers may receive a task and its data. The client applies it, and never sends it to nodes. */
export interface ProviderChoice {
  /** If set, only these nodes may be chosen. */
  readonly only?: readonly Address[] | undefined;
  readonly never?: readonly Address[] | undefined;
  /**
   * A node's region, or one of its comma-separated components, must be in this list. Regions are self-declared and
   * unverified.
   */
  readonly region?: readonly string[] | undefined;
}

/** Returns a task file's provider restrictions, or undefined if it has none. */
export function providerChoiceOf({
  only,
  never,
  region,
}: Pick<TaskFile, "only" | "never" | "region">): ProviderChoice | undefined {
  const addresses = (key: string, texts?: readonly string[]) => texts?.map((text) => checksummed(text, key));
  return mergeProviderChoices(undefined, {
    only: addresses("only", only),
    never: addresses("never", never),
    region,
  });
}

/**
 * Merges two sets of restrictions. The later `only` and `region` override the earlier ones, and the `never` lists are
 * combined.
 */
export function mergeProviderChoices(
  earlier: ProviderChoice = {},
  later: ProviderChoice = {},
): ProviderChoice | undefined {
  const [only, region] = [later.only ?? earlier.only, later.region ?? earlier.region];
  const never = [...new Set([...(earlier.never ?? []), ...(later.never ?? [])])];
  const choice = { ...(only && { only }), ...(never.length > 0 && { never }), ...(region && { region }) };
  return Object.keys(choice).length > 0 ? choice : undefined;
}
