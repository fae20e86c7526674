/** The JSON of a receipt, which docs/reference/receipts.md specifies. */

import { z } from "zod";
import { address, count, hex32, hexBytes } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { MAX_LEASES } from "../chain/order.ts";
import { resultStatementSchema } from "../chain/result.ts";
import { resultShareSchema } from "../sealed/tree.ts";
import { deliveryProofSchema } from "./delivery-proof.ts";
import { LEAF_SALT_BYTES } from "./manifest.ts";

export const IN_TOTO_STATEMENT = "https://in-toto.io/Statement/v1";

const hexDigits = (bytes: number): z.ZodString =>
  z.string().regex(new RegExp(`^[0-9a-f]{${2 * bytes}}$`), `expected ${2 * bytes} hex digits`);

const subjectSchema = z.object({
  name: z.string(),
  digest: z.object({ sha256: hexDigits(32).optional(), sha256Blocks8MiB: hexDigits(32).optional() }),
  annotations: z.object({
    size: count(2 ** 53 - 1),
    salt: hexDigits(LEAF_SALT_BYTES),
    worker: count(MAX_WORKERS * MAX_LEASES),
    symlink: z.string().optional(),
  }),
});
export type ReceiptSubject = z.output<typeof subjectSchema>;

const resultSchema = z.object({
  ...resultShareSchema.shape,
  statement: resultStatementSchema,
  signature: hexBytes(65),
  proof: deliveryProofSchema,
  workers: z.array(z.object({ withheld: z.array(hexDigits(32)) })).max(MAX_WORKERS),
});

export const receiptSchema = z.object({
  _type: z.literal(IN_TOTO_STATEMENT),
  predicate: z.object({
    chainId: count(2 ** 53 - 1),
    taskRegistry: address,
    results: z.array(resultSchema).min(1).max(MAX_LEASES),
    earlierLeases: z.array(z.object({ taskId: hex32, index: count(MAX_LEASES - 1) })),
    sharedFolders: z.array(z.string().max(255)).max(255).optional(),
  }),
  subject: z.array(subjectSchema),
});
