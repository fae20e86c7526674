import assert from "node:assert/strict";
import { it } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { CONFORMANCE_MARKET, testConformance, WITH_NODE } from "./conformance.ts";
import { testPodGuards } from "./guards.ts";

it("a light cluster with namespaces", async (t) => {
  process.env.USERS_SECRET = "1";
  await using market = await TestMarket.open({
    ...CONFORMANCE_MARKET,
    mode: "light",
    isolation: "namespaces",
  });
  if (market.record.network.light !== "namespaces")
    return t.skip("needs bridges and overlays in user namespaces");
  await testConformance(market);

  await t.test("hides the user's files, processes and ports from a task", async () => {
    const { port } = new URL(market.provider(0).statusUrl);
    const script = `hostname
      cat ${market.state.networkFile} 2>/dev/null || echo no file
      [ -e /proc/${process.pid} ] || echo no process
      [ -w /usr ] || echo no write
      node -e 'net.connect(${port}, "127.0.0.1").on("error", () => console.log("no port")).end().resume()'`;
    const { log } = await market.result(await market.start({ ...WITH_NODE, script }));
    assert.equal(log, "worker-0\nno file\nno process\nno write\nno port\n");
  });
  await testPodGuards(market);
});
