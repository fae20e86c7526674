/**
 * Records on the chain that a managed run is stopped, for supervisors that the stopping machine cannot reach.
 *
 * A run without a provider has no lease to stop, and a controller that has heard of the stop may be lost with its report.
 * So the stop also sends one wei to an address that follows from the allowance's key, and every supervisor reads that balance
 * before it orders. This works in every market and whatever the token does, and nobody can undo it: the address has no key.
 */
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { type Address, bytesToHex, type Hex, hexToBytes, stringToBytes } from "viem";
import { untilNextBlock } from "../../chain/confirmation.ts";
import { failedTo } from "../../chain/errors.ts";
import type { Market } from "../../chain/market.ts";
import { senderOf, sendTransfer } from "../../chain/send.ts";
import type { SpendingKey } from "../../model/keys.ts";

const ADDRESS_BYTES = 20;

/** Returns the flag of the run with this label or, without one, of all runs of the controller. */
export function stopFlagOf(allowance: SpendingKey, controller: Hex, label = ""): Address {
  const info = stringToBytes(`dekuper stop ${label}`);
  return bytesToHex(hkdf(sha256, allowance.reveal(), hexToBytes(controller), info, ADDRESS_BYTES));
}

export async function isStopFlagSet({ publicClient, network }: Market, address: Address): Promise<boolean> {
  return (await publicClient.getBalance({ address }).catch(failedTo("read the run's state", network))) > 0n;
}

/** Sets a flag, again if the chain drops the block. Sends nothing if it is set already. */
export async function setStopFlag(payer: Market, flag: Address, signal: AbortSignal): Promise<void> {
  do {
    if (!(await isStopFlagSet(payer, flag)))
      await sendTransfer(senderOf(payer), "record the stop", { to: flag, value: 1n });
  } while ((await untilNextBlock(payer, signal)) && !(await isStopFlagSet(payer, flag)));
}
