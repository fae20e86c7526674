/**
 * The statement that a node signs when a run ends. It ties the outcome to the digests of the image, the spec, the inputs and
 * the outputs, so that a consumer can verify every downloaded byte against the chain.
 */

import { type Address, type Hex, recoverTypedDataAddress } from "viem";
import { z } from "zod";
import { canonicalJson } from "../base/canonical-json.ts";
import { count, hex32, passthroughObject, unixSeconds } from "../base/codecs.ts";
import { type Digest, digestOf } from "../base/digest.ts";
import { MAX_LEASES } from "./order.ts";
import { domainOf, type SigningDomain } from "./typed-data.ts";

/**
 * How a command can end. `Stopped` means that the consumer stopped it, and `OutOfMoney` that the prepaid time ran out.
 * `CutOff` is a network partition: for 10 minutes, the node could reach too few of the run's other providers.
 */
export const outcomes = [
  "Success",
  "NonZeroExit",
  "OutOfMemory",
  "TimeLimit",
  "Stopped",
  "OutOfMoney",
  "CutOff",
] as const;
export type KnownOutcome = (typeof outcomes)[number];
/** How a command ended. Nodes on a newer Dekuper version may report other values. An unknown one never means success. */
export type Outcome = KnownOutcome | (string & {});

/**
 * A node's statement about a finished run. The chain stores its digest as the lease's `result`, so parsing must preserve
 * unknown fields and outcomes.
 */
export const resultStatementSchema = passthroughObject({
  taskId: hex32,
  /** The index of the lease among the task's leases. */
  index: count(MAX_LEASES - 1),
  outcome: z.string().regex(/^[A-Za-z][A-Za-z0-9]{0,63}$/) as z.ZodType<Outcome, string>,
  /** Exit code of the command, or of the first one that failed if there are several workers. After a signal, 128 plus its number. */
  exitCode: z.int().min(-1).max(255),
  /** When the command began and ended, Unix time. */
  startedAt: unixSeconds,
  endedAt: unixSeconds,
  /** sha-256 of the image's manifest, as the cluster resolved it. */
  image: hex32,
  /** The order's `specDigest`. */
  spec: hex32,
  /** The root hash of the Merkle tree of input files, or zero if there were no inputs. */
  inputs: hex32,
  /** The digest of the bundle with all workers' outputs and logs. It commits to every byte of them. */
  delivery: hex32,
});
export type ResultStatement = z.output<typeof resultStatementSchema>;

/** Returns the EIP-712 typed data of a result, which the node signs with its operator key. */
export function resultTypedData(domain: SigningDomain, statement: ResultStatement) {
  return {
    domain: domainOf(domain),
    types: {
      Result: [
        { name: "taskId", type: "bytes32" },
        { name: "index", type: "uint256" },
        { name: "outcome", type: "string" },
        { name: "exitCode", type: "int256" },
        { name: "startedAt", type: "uint256" },
        { name: "endedAt", type: "uint256" },
        { name: "image", type: "bytes32" },
        { name: "spec", type: "bytes32" },
        { name: "inputs", type: "bytes32" },
        { name: "delivery", type: "bytes32" },
      ],
    },
    primaryType: "Result",
    // Viem's types want bigints here, but it also encodes numbers, which JSON can hold.
    message: statement as unknown as Record<string, unknown>,
  } as const;
}

/** The digest that the chain stores: the sha-256 of the statement's canonical JSON. */
export function resultDigest(statement: ResultStatement): Digest {
  return digestOf(canonicalJson(statement));
}

/** Returns the node that signed a statement, or undefined if the signature is malformed. */
export async function resultSigner(
  domain: SigningDomain,
  statement: ResultStatement,
  signature: Hex,
): Promise<Address | undefined> {
  const signed = { ...resultTypedData(domain, statement), signature };
  return recoverTypedDataAddress(signed as never).catch(() => undefined);
}
