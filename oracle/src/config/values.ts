/** Schemas for the value types that settings share, such as sizes, durations and prices. */
import { parseBytes, parseGpu, parseSeconds, TOKEN_DECIMALS } from "@dekuper/protocol";
import { multiaddr } from "@multiformats/multiaddr";
import { parseUnits } from "viem";
import { z } from "zod";

export const pinnedImageSchema = z
  .string()
  .regex(/^\S+@sha256:[0-9a-f]{64}$/, "expected host/name@sha256:<64 hex>");
export const secondsSchema = z.int().min(1);
export const portSchema = z.int().min(0).max(65_535);
const addressOrCidrSchema = z.union([z.ipv4(), z.ipv6(), z.cidrv4(), z.cidrv6()]);
export const ipRangeSchema = z
  .string()
  .refine(
    (text) => addressOrCidrSchema.safeParse(text).success,
    "expected an IP address, or a range such as 10.8.0.0/24",
  );
export const durationSchema = (example: string) =>
  z
    .string()
    .refine(
      (text) => tryOrUndefined(() => parseSeconds(text)) !== undefined,
      `expected a duration such as ${example}`,
    )
    .transform(parseSeconds);
const INVALID_SIZE_MESSAGE = "expected a size such as 100Gi, or none";
const bytesOf = (size: string | number) =>
  typeof size === "number" ? size : /^(none|0)$/.test(size) ? 0 : tryOrUndefined(() => parseBytes(size));
/** A size such as `100Gi`, `none`, or a number of bytes. */
export const sizeSchema = z
  .union(
    [z.string(INVALID_SIZE_MESSAGE), z.int(INVALID_SIZE_MESSAGE).min(0, INVALID_SIZE_MESSAGE)],
    INVALID_SIZE_MESSAGE,
  )
  .refine((given) => bytesOf(given) !== undefined, INVALID_SIZE_MESSAGE)
  .transform((given) => bytesOf(given) ?? 0);
/** An amount of disk space, given as a size or a percentage. */
export const sizeOrPercentSchema = z
  .union([z.string(), z.int(INVALID_SIZE_MESSAGE).min(0, INVALID_SIZE_MESSAGE)])
  .transform((given, context): { readonly bytes: number } | { readonly share: number } => {
    if (/^\d{1,2}%$/.test(String(given))) return { share: Number.parseInt(String(given), 10) / 100 };
    const bytes = bytesOf(given);
    if (bytes !== undefined) return { bytes };
    context.addIssue({ code: "custom", message: "expected a size such as 100Gi, or a share such as 20%" });
    return z.NEVER;
  });
export const peerAddressSchema = z
  .string()
  .refine(
    (text) => tryOrUndefined(() => multiaddr(text)) !== undefined,
    "expected a libp2p address such as /ip4/203.0.113.7/tcp/4001",
  );
export const proxyUrlSchema = z
  .string()
  .regex(/^http:\/\/[^\s/]+\/?$/, { error: "expected http://HOST:PORT", abort: true })
  .refine(
    (text) => tryOrUndefined(() => decodeURIComponent(new URL(text).href)) !== undefined,
    "expected http://HOST:PORT, with a login in percent-encoding",
  );
export const weiAmountSchema = z.string().regex(/^\d+$/, "expected a text of digits");
const PRICE_PATTERN = /^\d{1,9}(\.\d{1,6})?$/;
/** A price in tokens per hour, converted to base units. */
export const hourlyPriceSchema = z
  .union([z.string(), z.number()])
  .transform(String)
  .refine((text) => PRICE_PATTERN.test(text), "expected an amount such as 2.00")
  .transform((text) => parseUnits(text, TOKEN_DECIMALS))
  .meta({ pattern: PRICE_PATTERN.source, minimum: 0 });

/** Normalizes the GPU model names in a price list, by the same rules as in task files. */
export function normalizeGpuPrices(
  prices: Readonly<Record<string, bigint>>,
  context: z.RefinementCtx,
): Record<string, bigint> {
  const entries = Object.entries(prices).flatMap(([name, price]) => {
    const model = tryOrUndefined(() => parseGpu(name).model);
    if (!model)
      context.addIssue({ code: "custom", path: [name], message: "expected it under a model such as H100" });
    return model ? model.split(" or ").map((one) => [one, price] as const) : [];
  });
  return Object.fromEntries(entries);
}

function tryOrUndefined<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
