import { buildModule } from "@nomicfoundation/hardhat-ignition/modules";

/** Deploys the allowance registry alone, for a market that was founded without one. */
export default buildModule("Allowances", (m) => ({ allowanceRegistry: m.contract("AllowanceRegistry") }));
