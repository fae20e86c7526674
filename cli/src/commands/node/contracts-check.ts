import { createMarket } from "@dekuper/client";
import type { DoctorReport } from "@dekuper/node";
import { isDekuperError, type Network } from "@dekuper/protocol";

/** Verifies the contracts as `market join` does, which a node's network file may never have gone through. */
export async function checkContracts(network: Network): Promise<DoctorReport["checks"][number]> {
  const check = "contracts";
  try {
    const { isCreationChecked, isRegistryUnchecked, areEndorsementsUnchecked } = await createMarket({
      network,
    }).inspect();
    if (isCreationChecked && !isRegistryUnchecked && !areEndorsementsUnchecked)
      return { check, ok: true, detail: "Dekuper's own code created them" };
    const entries = isRegistryUnchecked ? "allowances" : "endorsements";
    const detail = `The RPC cannot show that they began without ${isCreationChecked ? entries : "balances"}`;
    return { check, ok: true, detail, hint: "To check it, put an archive node first in `rpcUrls`." };
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    const detail = error.message.replace(/\.$/, "");
    const hint =
      error.code === "NETWORK_MISMATCH"
        ? "Sell nothing there. Ask the founder for the right file, or upgrade the node if the market is newer."
        : "Correct the RPC first.";
    return { check, ok: false, detail, hint };
  }
}
