import assert from "node:assert/strict";
import { it } from "node:test";
import { launchHeadlessShell, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, endOfRun, openDraft, orderRun, stopRun, untilRunning } from "../task-path.ts";

/** Opens a page in a market whose only node takes one run at a time, and starts that run. */
async function withRun(stack: AsyncDisposableStack) {
  const market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  stack.adopt(await startSimulatedNode(market, {}, { slots: 1 }), (node) => node.stop());
  const { url } = stack.adopt(await serveDapp(market.network), (served) => served.stop());
  const profile = await newProfile(stack.use(await launchHeadlessShell()));
  const page = await profile.newPage();
  await orderRun(page, url, { script: "sleep 3600", wallet: "Local test account" });
  await untilRunning(page);
  return { url, profile, page };
}

it("loses no stop if the page closes before the provider has heard of it", async () => {
  await using stack = new AsyncDisposableStack();
  const { profile, page } = await withRun(stack);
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
  await next.getByText("The run was stopped in the app.").waitFor();
  await next.getByText(/ in total, at/).waitFor();
});

it("goes on with an order that was left ten minutes ago only after a click on its price", async () => {
  await using stack = new AsyncDisposableStack();
  const { url, profile, page } = await withRun(stack);
  const busy = page.url();
  await openDraft(page, url, { name: "left", rate: 1 });
  await button(page, /^Wait, then run/).click();
  await page.getByText("Waiting for a free machine").waitFor();
  const left = page.url();
  await page.close();

  await profile.addInitScript("{ const { now } = Date; Date.now = () => now() + 15 * 60_000; }");
  const later = await profile.newPage();
  await later.goto(busy);
  await stopRun(later);
  await later.goto(left);
  await later.getByText("This order was left unfinished. Nothing is paid.").waitFor();
  await button(later, "Order it for 0.05 dUSD an hour").click();
  assert.equal(await endOfRun(later), "Succeeded");
});
