import { DekuperError, type Network } from "@dekuper/protocol";
import { type Address, zeroAddress } from "viem";

/** Returns a warning if money sent to `to` would be lost for ever, and undefined for any other input. */
export function receiverProblem({ deployment }: Pick<Network, "deployment">, to: string): string | undefined {
  const deadEnds = [
    [deployment.token, "the token's own contract"],
    [deployment.paymentEscrow, "the market's escrow contract"],
    [deployment.taskRegistry, "the market's task registry"],
    [deployment.nodeRegistry, "the market's node registry"],
    [deployment.allowanceRegistry, "the market's allowance registry"],
    [deployment.endorsementRegistry, "the market's endorsement registry"],
    [zeroAddress, "the zero address"],
  ] as const;
  const [, name] = deadEnds.find(([address]) => address?.toLowerCase() === to.toLowerCase()) ?? [];
  return name && `That is ${name}. Money that is sent there is lost.`;
}

/** Throws `USAGE` if money that is sent to an address would be lost for ever. */
export function requireReceiver(network: Pick<Network, "deployment">, to: Address): void {
  const problem = receiverProblem(network, to);
  if (problem === undefined) return;
  throw new DekuperError("USAGE", `Nothing was sent to ${to}. ${problem}`, {
    details: { to },
    hint: "Give the address of a wallet or of an account.",
  });
}
