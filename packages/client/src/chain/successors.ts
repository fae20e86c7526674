import { nodeRegistryAbi, taskRegistryAbi } from "@dekuper/protocol";
import type { Address } from "viem";
import { type Sender, type SentTransaction, send } from "./send.ts";

/** A role that can be handed to a successor: owning the node with this address, or receiving the market's fee. */
export type TransferableRole = Address | "fee";

export function nameSuccessor(
  sender: Sender,
  of: TransferableRole,
  successor: Address,
): Promise<SentTransaction> {
  const what = "name the successor";
  return of === "fee"
    ? send(sender, what, { ...taskRegistryOf(sender), functionName: "nameFeeSuccessor", args: [successor] })
    : send(sender, what, { ...nodeRegistryOf(sender), functionName: "nameSuccessor", args: [of, successor] });
}

export function takeOver(sender: Sender, of: TransferableRole): Promise<SentTransaction> {
  return of === "fee"
    ? send(sender, "hand over the fee", { ...taskRegistryOf(sender), functionName: "takeOverFee", args: [] })
    : send(sender, "hand over the node", { ...nodeRegistryOf(sender), functionName: "takeOver", args: [of] });
}

const taskRegistryOf = ({ network }: Sender) =>
  ({ address: network.deployment.taskRegistry, abi: taskRegistryAbi }) as const;
const nodeRegistryOf = ({ network }: Sender) =>
  ({ address: network.deployment.nodeRegistry, abi: nodeRegistryAbi }) as const;
