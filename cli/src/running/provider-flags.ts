import type { ProviderChoice } from "@dekuper/client";
import { readAddress } from "../arguments.ts";
import { quoted } from "../invocation.ts";

/** The flags of `run` and `plan` that choose providers. Each can be repeated. */
export interface ProviderFlags {
  readonly only?: readonly string[] | undefined;
  readonly never?: readonly string[] | undefined;
  readonly region?: readonly string[] | undefined;
}

/** Throws `USAGE` for a node that is no address. */
export function choiceOfFlags({ only, never, region }: ProviderFlags): ProviderChoice {
  const addresses = (flag: string, texts?: readonly string[]) =>
    texts?.map((text) => readAddress(text, flag));
  return { only: addresses("--only", only), never: addresses("--never", never), region };
}

/** Returns the flags as a user types them. */
export function providerWords(flags: ProviderFlags): string[] {
  const names = ["only", "never", "region"] as const;
  return names.flatMap((name) => (flags[name] ?? []).flatMap((value) => [`--${name}`, quoted(value)]));
}
