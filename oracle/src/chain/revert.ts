import { DekuperError, nodeRegistryAbi, paymentEscrowAbi, taskRegistryAbi } from "@dekuper/protocol";
import { BaseError, ContractFunctionRevertedError, decodeErrorResult, type Hex, isHex } from "viem";

/** The name and arguments of the error with which a contract call reverted. */
export interface Revert {
  readonly name: string;
  readonly args: readonly unknown[];
}

const contractErrorsAbi = [...taskRegistryAbi, ...nodeRegistryAbi, ...paymentEscrowAbi].filter(
  (item) => item.type === "error",
);

/** Extracts the contract's error from a viem error. Returns undefined if the call did not revert. */
export function revertOf(error: unknown): Revert | undefined {
  if (!(error instanceof BaseError)) return undefined;
  const reverted = error.walk((item) => item instanceof ContractFunctionRevertedError);
  if (reverted instanceof ContractFunctionRevertedError) {
    if (reverted.data !== undefined) return { name: reverted.data.errorName, args: reverted.data.args ?? [] };
    if (reverted.raw !== undefined) return decodeRevert(reverted.raw);
    return { name: reverted.reason ?? "unknown", args: [] };
  }
  const raw = error.walk((item) => isHex((item as { data?: unknown }).data));
  return raw === null ? undefined : decodeRevert((raw as unknown as { data: Hex }).data);
}

function decodeRevert(data: Hex): Revert {
  try {
    const { errorName, args } = decodeErrorResult({ abi: contractErrorsAbi, data });
    return { name: errorName, args: args ?? [] };
  } catch {
    return { name: data.slice(0, 10), args: [] };
  }
}

/** Makes a `TRANSACTION_REVERTED` error with the contract's reason. */
export function revertedError(call: string, revert: Revert): DekuperError {
  const values = revert.args.map((value) =>
    typeof value === "object" ? JSON.stringify(value, (_, item) => String(item)) : String(value),
  );
  return new DekuperError("TRANSACTION_REVERTED", `${call}: ${revert.name}(${values.join(", ")}).`, {
    details: { call, reason: revert.name, values: values.join(", ") },
  });
}
