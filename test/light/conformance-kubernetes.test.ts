import { it } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { CONFORMANCE_MARKET, testConformance } from "./conformance.ts";

it("the embedded Kubernetes", async () => {
  await using market = await TestMarket.open({ ...CONFORMANCE_MARKET, mode: "kubernetes" });
  await testConformance(market);
});
