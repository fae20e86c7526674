import { DekuperError, rpcFaultOf } from "@dekuper/protocol";
import { BaseError, type Hex } from "viem";
import type { ChainReader } from "./reader.ts";

const ALREADY_SENT_PATTERN = /nonce too low.*same/i;
const INSUFFICIENT_FUNDS_PATTERN = /insufficient funds|doesn't have enough funds|sender.*balance/i;

/**
 * Sends a signed transaction to every RPC. Succeeds if one accepts it or has it already. Throws
 * `RPC_UNAVAILABLE` if it is unknown whether the transaction arrived. Any other error means that all RPCs
 * refused it, so the nonce is free.
 */
export async function broadcast(reader: ChainReader, raw: Hex): Promise<void> {
  const results = await Promise.allSettled(
    reader.preferred.map(({ client }) => client.sendRawTransaction({ serializedTransaction: raw })),
  );
  const reasons = results.filter((result) => result.status === "rejected").map(({ reason }) => reason);
  if (
    reasons.length < results.length ||
    reasons.some((reason) => ALREADY_SENT_PATTERN.test(errorTextOf(reason)))
  )
    return;
  const cause = reasons[0];
  if (!reasons.every(isRpcRejection))
    throw new DekuperError("RPC_UNAVAILABLE", "No RPC has accepted the transaction.", { cause });
  const text = errorTextOf(cause);
  if (INSUFFICIENT_FUNDS_PATTERN.test(text))
    throw new DekuperError("INSUFFICIENT_GAS", "The RPC says that the account cannot pay the gas.", {
      cause,
    });
  throw new DekuperError("TRANSACTION_STUCK", `The RPC refuses the transaction: ${text.split("\n")[0]}`, {
    cause,
  });
}

/** Tells whether an RPC definitely rejected the transaction, as opposed to failing to respond. */
function isRpcRejection(error: unknown): boolean {
  const fault = rpcFaultOf(error);
  return fault === "refused" || fault === "reverted";
}

function errorTextOf(error: unknown): string {
  return error instanceof BaseError ? `${error.details} ${error.message}` : String(error);
}
