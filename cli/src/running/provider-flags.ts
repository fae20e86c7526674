import type { ProviderChoice } from "@dekuper/client/internal";
import { DekuperError } from "@dekuper/protocol";
import { checksummed } from "@dekuper/protocol/internal";
import { type Address, isAddress } from "viem";
import { shellQuote } from "../invocation.ts";

/** The flags of `run` and `plan` that choose providers. Each can be repeated. */
export interface ProviderFlags {
  readonly only?: readonly string[] | undefined;
  readonly never?: readonly string[] | undefined;
  readonly region?: readonly string[] | undefined;
}

/** Converts the flags to the SDK's provider filter. Throws `USAGE` if a value of `--only` or `--never` is not an address. */
export function parseProviderFlags({ only, never, region }: ProviderFlags): ProviderChoice {
  const addresses = (flag: string, texts?: readonly string[]) =>
    texts?.map((text) => readNodeAddress(text, flag));
  return { only: addresses("--only", only), never: addresses("--never", never), region };
}

export function readNodeAddress(text: string, flag: string): Address {
  if (isAddress(text, { strict: false })) return checksummed(text, flag);
  throw new DekuperError("USAGE", `${flag}: got ${JSON.stringify(text)}, expected a node's address.`, {
    details: { got: text },
    hint: "`dekuper plan --verbose` without this flag shows the addresses. Repeat the flag for several nodes.",
  });
}

/** Turns `--only`, `--never` and `--region` back into arguments for a suggested command. */
export function providerFlagsToArgs(flags: ProviderFlags): string[] {
  const names = ["only", "never", "region"] as const;
  return names.flatMap((name) => (flags[name] ?? []).flatMap((value) => [`--${name}`, shellQuote(value)]));
}
