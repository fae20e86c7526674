/** How a member asks a lab's server for the names of the others. Anybody may read the chain, but it has only addresses. */
import type { Address, Hex } from "viem";
import { z } from "zod";
import { address, printable, unixSeconds } from "../base/codecs.ts";

export const LAB_NAMES_PATH = "/names";
/** How far a request's time may be from the server's. */
export const LAB_NAMES_SKEW_SECONDS = 600;

export const labNamesRequestSchema = z.object({
  at: unixSeconds,
  /** Of `labNamesStatement`. */
  signature: z.custom<Hex>((text) => typeof text === "string" && /^0x[0-9a-f]{130}$/.test(text)),
});

export const labNamesSchema = z.object({ members: z.array(z.object({ address, name: printable(128) })) });

export const labNamesStatement = (founder: Address, at: number): string =>
  ["Read the names of a Dekuper lab's members", founder.toLowerCase(), at].join("\n");
