/** What a joining machine posts to a lab's `/join`, and what it gets back. The server names a reason, and the client words it. */

import { type Address, getAddress, type Hex } from "viem";
import { z } from "zod";

export const JOIN_PATH = "/join";

/** The name of a member or node. It cannot be taken for an address or a flag. */
export const NAME_PATTERN = /^(?!0x)[\p{L}\p{N}][\p{L}\p{M}\p{N}._@-]{0,31}$/iu;

const address = z
  .string()
  .regex(/^0x[0-9a-fA-F]{40}$/)
  .transform((text): Address => getAddress(text));

export const joinRequestSchema = z.object({
  kind: z.enum(["member", "node"]),
  secret: z.string().regex(/^[0-9a-f]{32}$/),
  address: address.optional(),
  owner: address.optional(),
  /** What a node would like to be called, if its invitation has no name. */
  name: z.string().max(255).optional(),
  /** The signature of `joinStatement` by `address`. Without it, the server only checks the invitation. */
  signature: z.custom<Hex>((text) => typeof text === "string" && /^0x[0-9a-f]{130}$/.test(text)).optional(),
});
export type JoinRequest = z.infer<typeof joinRequestSchema>;

export const joinAnswerSchema = z.object({
  refusal: z.string().optional(),
  name: z.string().regex(NAME_PATTERN).optional(),
  /** In base units. */
  credits: z.string().regex(/^\d+$/).optional(),
});
export type JoinAnswer = z.infer<typeof joinAnswerSchema>;

export type JoinRefusal =
  | "malformed"
  | "unknown"
  | "wrong-kind"
  | "used"
  | "expired"
  | "revoked"
  | "removed"
  | "key-in-use"
  | "retired"
  | "other-owner"
  | "no-gas"
  | "unavailable";

/** The text whose signature proves possession of a key. It counts for one invitation at one server. */
export function joinStatement(fingerprint: string, { kind, secret, owner }: JoinRequest): string {
  return [`Join a Dekuper lab as a ${kind}`, fingerprint, secret, owner?.toLowerCase() ?? ""].join("\n");
}
