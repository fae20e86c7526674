import assert from "node:assert/strict";
import { it } from "node:test";
import { launchBrowser, newProfile } from "./browser.ts";
import { serveDapp } from "./dapp-server.ts";
import { startLocalMarket } from "./local-market.ts";
import { startSimulatedNode } from "./simulated-node.ts";
import { button, endOfRun, orderRun, untilRunning } from "./task-path.ts";

it("loses no stop if the page closes before the provider has heard of it", async () => {
  await using stack = new AsyncDisposableStack();
  const market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  stack.adopt(await startSimulatedNode(market), (node) => node.stop());
  const { url } = stack.adopt(await serveDapp(market.network), (served) => served.stop());
  const profile = await newProfile(stack.adopt(await launchBrowser(), (open) => open.close()));
  const page = await profile.newPage();
  await orderRun(page, url, { script: "sleep 3600", wallet: "Local test account" });
  await untilRunning(page);
  const address = page.url();
  await button(page, "Stop").click();
  // After the click, nothing else runs in this page.
  const clicked = page.waitForEvent("dialog");
  button(page, "Stop and save")
    .evaluate((element: HTMLElement) => [element.click(), alert()])
    .catch(() => undefined);
  await clicked;
  await page.close();

  const next = await profile.newPage();
  await next.goto(address);
  assert.equal(await endOfRun(next), "Stopped");
  await next.getByText("The run was stopped by you in the app.").waitFor();
  await next.getByText(/ in all, at/).waitFor();
});
