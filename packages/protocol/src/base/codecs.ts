import { type Address, getAddress, type Hex, isAddress } from "viem";
import { z } from "zod";

/** An address in any case; read back with its checksum. */
export const address = z.codec(
  z.string().refine((text) => isAddress(text, { strict: false }), "expected an address"),
  z.custom<Address>(),
  { decode: (text) => getAddress(text), encode: (value) => value },
);

/** 32 bytes as lower-case hex. */
export const hex32 = hexOf(32);

/** This number of bytes as lower-case hex. */
export function hexOf(bytes: number) {
  return z.codec(
    z.string().regex(new RegExp(`^0x[0-9a-f]{${bytes * 2}}$`), `expected 0x and ${bytes * 2} hex digits`),
    z.custom<Hex>(),
    { decode: (text) => text as Hex, encode: (value) => value.toLowerCase() },
  );
}

/** An unsigned integer that JSON's numbers cannot hold, as decimal digits. */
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

/** One of these names. Any other name, which a newer release may send, reads as `unknown`. */
export function openEnum<const Name extends string>(names: readonly Name[]) {
  return z.codec(z.string().max(64), z.custom<Name | "unknown">(), {
    decode: (text) => names.find((name) => name === text) ?? ("unknown" as const),
    encode: (name) => name,
  });
}

/** An object that keeps its unknown fields, because a digest covers them. Its type names only the known ones. */
export function keepingUnknown<Shape extends z.ZodRawShape>(shape: Shape): z.ZodObject<Shape> {
  return z.looseObject(shape) as unknown as z.ZodObject<Shape>;
}
