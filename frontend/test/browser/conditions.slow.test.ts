import assert from "node:assert/strict";
import { it } from "node:test";
import { createMarket } from "@dekuper/client";
import { type Hex, parseEther } from "viem";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, orderRun, untilRunning } from "../task-path.ts";

it("shows the work at risk, and a stop that lacks gas until the gas has come", async () => {
  await using stack = new AsyncDisposableStack();
  const market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  stack.adopt(await startSimulatedNode(market, {}, { ignoresStops: true }), (node) => node.stop());
  const { url } = stack.adopt(await serveDapp(market.network), (served) => served.stop());
  const page = await (await newProfile(stack.use(await launchHeadlessShell()))).newPage();
  await orderRun(page, url, { script: "echo 1 > /output/step; sleep 3600", wallet: "Local test account" });
  await untilRunning(page);
  await page.getByText(/Losing the provider would cost the last .* on this machine/).waitFor();

  const task = await createMarket({ network: market.network }).task(page.url().slice(-66) as Hex);
  const address = task?.consumer ?? assert.fail();
  await market.control.setBalance({ address, value: 0n });
  await button(page, "Stop").click();
  await button(page, "Stop and save").click();
  await button(page, "Stop paying now").click();
  await button(page, "Stop without saving").click();
  const failure = page.getByText(/billing continues: too little gas/).first();
  await failure.waitFor();
  assert.match(await failure.innerText(), new RegExp(`Send .*${address}`));
  await button(page, "Add gas").waitFor();
  await looksRight(page, "failing-stop");

  await page.locator('a[href="/runs"]').first().click();
  await page
    .getByRole("article")
    .getByText(/billing continues/)
    .waitFor();
  await looksRight(page, "failing-stop-listed");
  await market.control.setBalance({ address, value: parseEther("1") });
  await failure.waitFor({ state: "detached" });
});
