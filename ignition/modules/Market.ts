import { buildModule } from "@nomicfoundation/hardhat-ignition/modules";

/**
 * Deploys the market for tests, local networks and production. `token` is the address of a payment token with 6 decimals, or
 * `Credits` for a new token that only the deployer issues. Without one, the module deploys DemoDollar, whose tokens are worthless.
 *
 * Parameters: `feeRecipient` (default: the deployer) and `feeBps`, hundredths of a percent (default: 1 %, at most 5 %).
 */
export const marketModule = (token = "DemoDollar") =>
  buildModule("Market", (m) => {
    const paymentToken = token.startsWith("0x")
      ? m.contractAt("DemoDollar", token, { id: "Token" })
      : m.contract(token);
    const taskRegistry = m.contract("TaskRegistry", [
      paymentToken,
      m.getParameter("feeRecipient", m.getAccount(0)),
      m.getParameter("feeBps", 100),
    ]);
    const nodeRegistry = m.contractAt("NodeRegistry", m.staticCall(taskRegistry, "nodes"));
    const paymentEscrow = m.contractAt("PaymentEscrow", m.staticCall(taskRegistry, "escrow"));
    // One transaction at a time, so that an interrupted deployment has at most one to recover.
    const allowanceRegistry = m.contract("AllowanceRegistry", [], { after: [nodeRegistry, paymentEscrow] });
    const endorsementRegistry = m.contract("EndorsementRegistry", [nodeRegistry], {
      after: [allowanceRegistry],
    });
    return {
      token: paymentToken,
      taskRegistry,
      nodeRegistry,
      paymentEscrow,
      allowanceRegistry,
      endorsementRegistry,
    };
  });

export default marketModule();
