import type { TaskFile } from "@dekuper/protocol";
import { checksummed } from "@dekuper/protocol/internal";
import type { Address } from "viem";

/** Which providers may get a task and its data. Nodes never see it. */
export interface ProviderChoice {
  /** No other node is hired. */
  readonly only?: readonly Address[] | undefined;
  readonly never?: readonly Address[] | undefined;
  /** A node must name one of these, as its whole region or as a part between commas. Nothing checks a node's word. */
  readonly region?: readonly string[] | undefined;
}

/** Returns the choice of a task file, or undefined if it has none. */
export function choiceOf({
  only,
  never,
  region,
}: Pick<TaskFile, "only" | "never" | "region">): ProviderChoice | undefined {
  const addresses = (key: string, texts?: readonly string[]) => texts?.map((text) => checksummed(text, key));
  return withChoice(undefined, { only: addresses("only", only), never: addresses("never", never), region });
}

/** Lets `only` and `region` of a later choice replace those of an earlier one. A node that either excludes stays excluded. */
export function withChoice(
  earlier: ProviderChoice = {},
  later: ProviderChoice = {},
): ProviderChoice | undefined {
  const [only, region] = [later.only ?? earlier.only, later.region ?? earlier.region];
  const never = [...new Set([...(earlier.never ?? []), ...(later.never ?? [])])];
  const choice = { ...(only && { only }), ...(never.length > 0 && { never }), ...(region && { region }) };
  return Object.keys(choice).length > 0 ? choice : undefined;
}
