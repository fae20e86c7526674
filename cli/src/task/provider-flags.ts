import { shellQuote } from "@dekuper/protocol";
import type { Address } from "viem";
import type { CommandContext } from "../context/context.ts";
import { providerLookupOf, resolveProvider } from "../context/provider-lookup.ts";

/** The flags of `run` and `plan` that choose providers. */
export interface ProviderFlags {
  readonly only?: readonly string[] | undefined;
  readonly never?: readonly string[] | undefined;
  readonly region?: readonly string[] | undefined;
  readonly trust?: string | undefined;
  readonly interruptible?: boolean | undefined;
}

const NODE_FLAGS = ["only", "never", "controller"] as const;
type NodeFlags<Value> = { [Flag in (typeof NODE_FLAGS)[number]]?: readonly Value[] | undefined };

/** The flags that name nodes, as full addresses. Records and suggested commands get only these. */
export type ResolvedNodes = NodeFlags<Address>;

export async function resolveNodeFlags(context: CommandContext): Promise<ResolvedNodes> {
  const nodes: ResolvedNodes = {};
  for (const flag of NODE_FLAGS)
    for (const text of (context.options as NodeFlags<string>)[flag] ?? []) {
      const node = await resolveProvider(await providerLookupOf(context), text, `--${flag}`);
      nodes[flag] = [...(nodes[flag] ?? []), node];
    }
  return nodes;
}

/** Turns the flags that choose providers back into arguments for a suggested command. */
export function providerFlagsToArgs(flags: ProviderFlags): string[] {
  const names = ["only", "never", "region"] as const;
  const lists = names.flatMap((name) =>
    (flags[name] ?? []).flatMap((value) => [`--${name}`, shellQuote(value)]),
  );
  if (flags.trust !== undefined) lists.push("--trust", shellQuote(flags.trust));
  return flags.interruptible ? [...lists, "--interruptible"] : lists;
}
