/** One click is one order or one payment, whatever happens to the page. */

import assert from "node:assert/strict";
import { after, it } from "node:test";
import { until } from "../../../test/kit/until.ts";
import { openHistoryMarket } from "../history-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import {
  button,
  clickRun,
  endOfRun,
  field,
  openDraft,
  openPage,
  PAY,
  RUN,
  RUN_PAGE,
  unfold,
  untilRunning,
} from "../task-path.ts";

const LASTING = { script: "echo begun; sleep 1800" };

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { market, url, browserWith } = await openHistoryMarket(stack);
stack.adopt(await startSimulatedNode(market), (node) => node.stop());
const dear = { name: "small", rates: { gpuHour: 0n, vCpuHour: 60_000n } };
const small = stack.adopt(await startSimulatedNode(market, dear, { slots: 1 }), (node) => node.stop());
const user = await market.account({ balance: 20 });
const { page, context } = stack.use(await browserWith(user.key));

/** Returns a function that lists the orders from now on, the newest first. */
async function newOrders() {
  const earlier = new Set((await user.market.runs(user.address)).map(({ taskId }) => taskId));
  return async () => (await user.market.runs(user.address)).filter(({ taskId }) => !earlier.has(taskId));
}
const pageOf = ({ taskId }: { taskId: string }): string => `${url}/runs/${taskId}`;

for (const step of ["while preparing", "before the transaction"])
  it(`makes one order if the page is reloaded ${step}`, async () => {
    const orders = await newOrders();
    const sending = Promise.withResolvers<void>();
    let isCut = step === "while preparing";
    await page.route(`${market.rpcUrl}/**`, async (route) => {
      if (isCut || !route.request().postData()?.includes("eth_sendRawTransaction")) return route.continue();
      isCut = true;
      sending.resolve();
    });
    await openDraft(page, url, { name: step });
    await clickRun(page);
    await (step === "while preparing" ? page.waitForURL(/\/runs\//) : sending.promise);
    await page.reload();
    assert.equal(await endOfRun(page), "Succeeded");
    assert.deepEqual((await orders()).map(pageOf), [page.url()]);
    await page.unrouteAll({ behavior: "ignoreErrors" });
  });

it("makes one order of clicks in two tabs, asks before another run of that name, and orders a finished one anew", async () => {
  const orders = await newOrders();
  const tabs = [page, await context.newPage()];
  for (const tab of tabs) await openDraft(tab, url, LASTING);
  for (const tab of tabs) await button(tab, RUN).click({ trial: true });
  await Promise.all(tabs.map((tab) => button(tab, RUN).dblclick()));
  await Promise.all(tabs.map(untilRunning));
  const pages = (await orders()).map(pageOf);
  for (const tab of tabs) assert.deepEqual([tab.url()], pages);
  await tabs[1]?.close();
  await openDraft(page, url, { script: "echo changed" });
  await button(page, RUN).click();
  await button(page, "Stop it, and run this").click();
  assert.equal(await endOfRun(page), "Succeeded");
  assert.deepEqual(
    (await orders()).slice(1).map(({ state }) => state),
    ["completed"],
  );
  await page.getByText(/ in total, at/).waitFor();
  const finished = page.url();
  for (const name of ["Run again", PAY]) await button(page, name).click();
  await page.waitForURL(({ href }) => href !== finished && RUN_PAGE.test(href));
  assert.equal(await endOfRun(page), "Succeeded");
  assert.equal((await orders()).length, 3);
});

it("says that an extension exceeds the budget, and orders nothing after a waiting run's Cancel", async () => {
  const orders = await newOrders();
  await openDraft(page, url, { ...LASTING, name: "busy", budget: 0.06, only: [small.address] });
  await clickRun(page);
  await untilRunning(page);
  for (const name of ["Extend", "Show the price"]) await button(page, name).click();
  await page.getByText("That is above its budget of 0.06 dUSD.").waitFor();
  await button(page, PAY).click();
  await page.getByText(/^Ends in 1h \d+m/).waitFor();

  await openDraft(page, url, { name: "waiting", rate: 1, only: [small.address] });
  await button(page, /^Wait, then run/).click();
  await page.getByText("Waiting for a free machine").waitFor();
  await button(page, "Cancel").click();
  await page.getByText("Nothing was ordered").waitFor();
  await openPage(page, url, "My runs");
  const row = page.getByRole("article", { name: "busy" });
  await button(row, "Stop").click();
  await button(page, "Stop and save").click();
  await button(row, "Run again").waitFor();
  assert.equal((await orders()).length, 1);
});

it("stops a launch at a finding until the user overrules it", async () => {
  const orders = await newOrders();
  await openDraft(page, url, { name: "constant", script: "echo constant" });
  await unfold(page);
  await field(page, "Sweep").fill("lr=1,2");
  await page.getByText(/^At most .* for 2 runs$/).waitFor();
  await clickRun(page);
  const dialog = page.getByRole("dialog", { name: "Check this before you pay" });
  await dialog.getByText(/gets lr only in its environment/).waitFor();
  assert.deepEqual(await orders(), []);
  await button(dialog, "Run anyway").click();
  await page
    .getByRole("article")
    .filter({ hasText: "Sweep of 2 runs" })
    .getByText("Succeeded", { exact: true })
    .waitFor();
});

it("withdraws once at a double click", async () => {
  await openPage(page, url, "Balance");
  const { address } = await market.account();
  await field(page, "Amount to withdraw").fill("1");
  await field(page, "To").fill(address);
  await button(page, "Review withdrawal").click();
  await button(page, "Withdraw 1.00 dUSD").click({ trial: true });
  await button(page, "Withdraw 1.00 dUSD").evaluate((element: HTMLElement) =>
    [1, 2].map(() => element.click()),
  );
  await page.getByText("Withdrawn.").waitFor();
  // A repeated withdrawal would be mined before this one.
  await field(page, "Amount to withdraw").fill("5");
  await field(page, "To").fill(address);
  for (const name of ["Review withdrawal", "Withdraw 5.00 dUSD"]) await button(page, name).click();
  const tokens = async () => (await user.market.funds(address)).tokens;
  await until("the next withdrawal", async () => (await tokens()) > 5_000_000n);
  assert.equal(await tokens(), 6_000_000n);
});
