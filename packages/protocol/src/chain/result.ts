/**
 * The statement that a node signs when a run ends. It ties the outcome to the digests of the image, the spec, the inputs and
 * the outputs, so that a consumer can verify every downloaded byte against the chain.
 */

import { type Address, concatHex, type Hex, recoverTypedDataAddress } from "viem";
import { z } from "zod";
import { canonicalJson } from "../base/canonical-json.ts";
import { count, hex32, passthroughObject, unixSeconds } from "../base/codecs.ts";
import { type Digest, digestOf } from "../base/digest.ts";
import { MAX_LEASES } from "./order.ts";
import { domainOf, type SigningDomain } from "./typed-data.ts";

/**
 * How a command can end. `Stopped` means that the consumer stopped it, and `OutOfMoney` that the prepaid time ran out.
 * `CutOff` is a network partition: for 10 minutes, the node could reach too few of the run's other providers.
 * `Diverged` means that the command exited with 0 while its training loss was NaN or infinite.
 */
export const outcomes = [
  "Success",
  "NonZeroExit",
  "OutOfMemory",
  "TimeLimit",
  "Stopped",
  "OutOfMoney",
  "CutOff",
  "Diverged",
] as const;
export type KnownOutcome = (typeof outcomes)[number];
/** How a command ended. Nodes on a newer Dekuper version may report other values. An unknown one never means success. */
export type Outcome = KnownOutcome | (string & {});

/**
 * A node's statement about a finished run. The lease's `result` on the chain commits to its digest, so parsing must preserve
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
  /** The digest of the run's spec. For a lease's first run, it is the order's `specDigest`. */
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

/** Returns a result's digest: the sha-256 of the statement's canonical JSON. */
export function resultDigest(statement: ResultStatement): Digest {
  return digestOf(canonicalJson(statement));
}

/** The most jobs or reruns of one lease. Its last transaction lists a digest for each. */
export const MAX_JOBS = 1_000;

/** The digest that the chain stores for a lease with these results, given as their `resultDigest`s in order. */
export function leaseResultDigest([first, ...later]: readonly [Digest, ...Digest[]]): Digest {
  return later.length === 0 ? first : digestOf(canonicalJson({ results: [first, ...later] }));
}

/**
 * Returns the bytes that a node appends to its call of `complete`, where the contract ignores them. Anybody can then read
 * from the chain which results a lease's digest stands for.
 */
export const encodeResultList = (results: readonly Digest[]): Hex =>
  concatHex(results.length > 1 ? results : []);

/** The length of a call of `complete` in hex: `0x`, the selector and three words. */
const COMPLETE_CALL_LENGTH = 2 + 8 + 3 * 64;

/** Returns the results that the input of a `complete` transaction lists, if they are the ones that `digest` stands for. */
export function decodeResultList(input: Hex, digest: Digest): readonly Digest[] | undefined {
  const words = input.slice(COMPLETE_CALL_LENGTH).match(/.{64}/g) ?? [];
  const [first, ...later] = words.map((word): Digest => `0x${word}`);
  return first && leaseResultDigest([first, ...later]) === digest ? [first, ...later] : undefined;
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
