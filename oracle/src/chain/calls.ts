import { type Deployment, nodeRegistryAbi, taskRegistryAbi } from "@dekuper/protocol";
import { type Address, concat, encodeFunctionData, type Hex } from "viem";

/** The contract calls that the daemon sends. `checkpoint` and `result` are digests, or zero. */
export type ContractCall =
  | { readonly name: "register"; readonly args: readonly [publicKey: Hex, owner: Address, offer: Hex] }
  | { readonly name: "announce"; readonly args: readonly [offer: Hex] }
  | { readonly name: "claim"; readonly args: readonly [taskId: Hex, index: bigint, checkpoint: Hex] }
  | {
      readonly name: "complete";
      readonly args: readonly [taskId: Hex, index: bigint, result: Hex];
      /** See `encodeResultList`. */
      readonly dataSuffix?: Hex;
    };

/** The fields that identify duplicate calls: the function's name and, for `claim` and `complete`, the lease's id. */
export type CallIdentity =
  | { readonly name: "register" | "announce"; readonly args?: readonly unknown[] }
  | { readonly name: "claim" | "complete"; readonly args: readonly [taskId: Hex, index: bigint, ...Hex[]] };

/** Returns a call's deduplication key. While a transaction with that key is pending, no second one is sent. */
export function deduplicationKeyOf(call: CallIdentity): string {
  const { name, args = [] } = call;
  return name === "claim" || name === "complete" ? `${name}:${args[0]}:${args[1]}` : name;
}

/** Returns the address and the ABI of the contract for a call. */
export function contractOf({ name }: Pick<ContractCall, "name">, { taskRegistry, nodeRegistry }: Deployment) {
  return name === "register" || name === "announce"
    ? { address: nodeRegistry, abi: nodeRegistryAbi }
    : { address: taskRegistry, abi: taskRegistryAbi };
}

export const dataSuffixOf = (call: ContractCall): Hex =>
  (call.name === "complete" && call.dataSuffix) || "0x";

export function encodeCall(call: ContractCall): Hex {
  const { name, args } = call;
  const abi = name === "register" || name === "announce" ? nodeRegistryAbi : taskRegistryAbi;
  const data = encodeFunctionData({ abi, functionName: name, args } as Parameters<
    typeof encodeFunctionData
  >[0]);
  return concat([data, dataSuffixOf(call)]);
}
