import { deepEqual } from "node:assert/strict";
import { it } from "node:test";
import type { Address } from "viem";
import { MAX_SEARCHED_NODES, type MarketNode } from "../../../src/chain/nodes.ts";
import { TrustSource } from "../../../src/chain/trust-source.ts";
import { eligibleNodes } from "../../../src/lease/order/chosen-nodes.ts";
import { EMPTY_USER_TRUST } from "../../../src/model/user-trust.ts";
import { address } from "../../builders.ts";

it("finds the trusted nodes when strangers fill the market's sample", async () => {
  const nodeAt = (address: Address) => ({ address, offer: { name: "node" } }) as MarketNode;
  const flood = Array.from({ length: MAX_SEARCHED_NODES }, (_, at) => nodeAt(address(10 + at)));
  const source = new TrustSource({
    network: { endorsers: [{ address: address(3) }] },
    userTrust: () => ({ ...EMPTY_USER_TRUST, nodes: [address(1)] }),
    endorsements: async () => [{ endorser: address(3), subject: address(2), status: "active" }],
  });
  const market = { nodes: async () => flood, node: async (one: Address) => nodeAt(one) };
  const { nodes, declined } = await eligibleNodes(market, "container", {}, source);
  deepEqual([nodes.map(({ trust }) => trust.reason), declined.length], [["added", "endorsed"], 8]);
});
