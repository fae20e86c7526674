import { buildModule } from "@nomicfoundation/hardhat-ignition/modules";

/** Deploys the endorsement registry alone, for a market that was founded without one. Parameter: its `nodeRegistry`. */
export default buildModule("Endorsements", (m) => ({
  endorsementRegistry: m.contract("EndorsementRegistry", [m.getParameter("nodeRegistry")]),
}));
