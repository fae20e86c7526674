/** Zod building blocks for the protocol's schemas. A codec converts both ways between a JSON value and its TypeScript type. */

import { type Address, getAddress, type Hex, isAddress } from "viem";
import { z } from "zod";

/** Keeps zod from compiling schemas to code, for a page whose Content Security Policy forbids that. */
export const interpretSchemas = (): void => void z.config({ jitless: true });

/** An EVM address. Any letter case is accepted, and it decodes to the checksummed form. */
export const address = z.codec(
  z.string().refine((text) => isAddress(text, { strict: false }), "expected an address"),
  z.custom<Address>(),
  { decode: (text) => getAddress(text), encode: (value) => value },
);

/** 32 bytes as lower-case hex. */
export const hex32 = hexBytes(32);

/** Returns a codec for exactly `bytes` bytes in lower-case hex. */
export function hexBytes(bytes: number) {
  return z.codec(
    z.string().regex(new RegExp(`^0x[0-9a-f]{${bytes * 2}}$`), `expected 0x and ${bytes * 2} hex digits`),
    z.custom<Hex>(),
    { decode: (text) => text as Hex, encode: (value) => value.toLowerCase() },
  );
}

/** Returns a codec between a decimal string and a bigint, for unsigned integers that are too large for JSON numbers. */
export function uint(bits: number) {
  return z.codec(
    z
      .string()
      // Without `abort`, later checks of the whole object would get a string instead of a bigint.
      .regex(/^(0|[1-9]\d{0,77})$/, { error: "expected digits", abort: true })
      .refine((text) => BigInt(text) < 1n << BigInt(bits), {
        error: `expected less than 2^${bits}`,
        abort: true,
      }),
    z.bigint(),
    { decode: (text) => BigInt(text), encode: (value) => value.toString() },
  );
}

/** A whole number from 0 to `most`. */
export const count = (most: number) => z.int().min(0).max(most);

/** Unix seconds, as the contracts store them. */
export const unixSeconds = count(2 ** 32 - 1);

/** Untrusted text that a terminal may show. It must not contain control characters. */
export const printable = (most: number) =>
  z
    .string()
    .max(most)
    .regex(/^\P{C}*$/u, "expected no control characters");

/** An extensible enum: a value that is not in `names`, which a newer Dekuper version may send, decodes to `unknown`. */
export function openEnum<const Name extends string>(names: readonly Name[]) {
  return z.codec(z.string().max(64), z.custom<Name | "unknown">(), {
    decode: (text) => names.find((name) => name === text) ?? ("unknown" as const),
    encode: (name) => name,
  });
}

/** An object schema that preserves unknown fields, for data that is hashed. Its TypeScript type lists only the known fields. */
export function passthroughObject<Shape extends z.ZodRawShape>(shape: Shape): z.ZodObject<Shape> {
  return z.looseObject(shape) as unknown as z.ZodObject<Shape>;
}
