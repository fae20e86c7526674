/** The app's launches cost what it says, also if its page goes away between the order and the task's key. */

import assert from "node:assert/strict";
import { it, type TestContext } from "node:test";
import { formatCost, MIN_SECONDS } from "@dekuper/protocol";
import { startPublicRpc } from "../../../packages/client/test/public-rpc.ts";
import { TestMarket } from "../../../test/kit/market.ts";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, newProfile, type Page, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { clickRun, endOfRun, field, openDraft, storedText, unfold } from "../task-path.ts";

const IS_LEAVING_QUESTIONED = '!dispatchEvent(new Event("beforeunload", { cancelable: true }))';

const untilSucceeded = (page: Page, hasText: string) =>
  page.getByRole("article").filter({ hasText }).getByText("Succeeded", { exact: true }).waitFor();

it("the app's launches", { concurrency: true }, async (t) => {
  await using market = await TestMarket.open({ mode: "light", providers: 2 });
  await using browser = await launchHeadlessShell();
  const { network } = market.record;

  /** Opens the app for a new account. With `holdsOrder`, the page never hears that the chain has taken its order. */
  async function visit(own: TestContext, holdsOrder = false) {
    const isSent = Promise.withResolvers<void>();
    const rpc = await startPublicRpc(own, network.rpcUrls[0] ?? "", {
      cuts: (calls, moment) => {
        const isOrder = moment === "after" && calls.some(({ method }) => method === "eth_sendRawTransaction");
        if (!holdsOrder || !isOrder) return false;
        isSent.resolve();
        return new Promise<boolean>(() => undefined);
      },
    });
    const proxied = { ...network, rpcUrls: [rpc.url] };
    const app = await serveDapp(proxied);
    own.after(() => app.stop());
    const { address, privateKey } = await market.account();
    const profile = await newProfile(browser, signedIn(app.url, proxied, privateKey));
    const orders = () => market.session.market.runs(address);
    return { url: app.url, profile, page: await profile.newPage(), rpc, orders, isSent: isSent.promise };
  }

  async function untilOrderIsSent(own: TestContext) {
    const visitor = await visit(own, true);
    const { page, url, rpc, isSent } = visitor;
    await openDraft(page, url, {});
    await clickRun(page);
    await isSent;
    rpc.limits.cuts = undefined;
    return visitor;
  }

  await Promise.all([
    t.test(
      "warn of leaving once the order is sent, and cost a minute at most if the page closes",
      async (own) => {
        const { page, profile, orders } = await untilOrderIsSent(own);
        assert.equal(await page.evaluate(IS_LEAVING_QUESTIONED), true);
        await page.getByText(/^The order is sent\./).waitFor();
        assert.doesNotMatch(await page.locator("main").innerText(), /costs nothing/);
        const address = page.url();
        await page.close();
        const ended = async () => (await orders()).find(({ state }) => state === "left");
        const { orderedAt, leases } = await until("the end of the lease", ended, { intervalMs: 1_000 });
        assert.ok((leases[0]?.endedAt ?? Number.POSITIVE_INFINITY) - orderedAt <= MIN_SECONDS);

        const later = await profile.newPage();
        await later.goto(address);
        await later.getByRole("heading", { name: "Not started" }).waitFor();
        assert.match(await later.locator("main").innerText(), /^The launch was interrupted after its order/m);
        assert.equal((await orders()).length, 1);
      },
    ),

    t.test("start the command after a reload at that step, on the same order", async (own) => {
      const { page, orders } = await untilOrderIsSent(own);
      const reloadedAt = performance.now();
      await page.reload();
      assert.equal(await endOfRun(page), "Succeeded");
      own.diagnostic(`done ${Math.round(performance.now() - reloadedAt)} ms after the reload`);
      assert.equal((await orders()).length, 1);
      assert.equal(await page.evaluate(IS_LEAVING_QUESTIONED), false);
    }),

    t.test("stop at a finding until the user overrules it", async (own) => {
      const { page, url, orders } = await visit(own);
      await openDraft(page, url, { script: "echo constant" });
      await unfold(page);
      await field(page, "Sweep").fill("lr=1,2");
      await page.getByText(/^At most .* for 2 runs$/).waitFor();
      await clickRun(page);
      const dialog = page.getByRole("dialog", { name: "Check this before you pay" });
      await dialog.getByText(/gets lr only in its environment/).waitFor();
      assert.deepEqual(await orders(), []);
      await dialog.getByRole("button", { name: "Run anyway" }).click();
      await untilSucceeded(page, "Sweep of 2 runs");
    }),
    t.test("order a sweep within the form's maximum, at the providers that it names", async (own) => {
      const { page, url } = await visit(own);
      await openDraft(page, url, { script: "echo $LR" });
      await unfold(page);
      await field(page, "Sweep").fill("LR=1,2,3");
      await page.getByText(/The runs may go to provider\d or provider\d\. .* only for replacing/).waitFor();
      const shown = await page.getByText(/^At most .* for 3 runs$/).innerText();
      await clickRun(page); // a higher price would open a dialog
      await untilSucceeded(page, "Sweep of 3 runs");
      const budgets = (await storedText(page)).matchAll(/"budget":\s*\{\s*"amount":\s*"(\d+)"/g);
      const totals = budgets.map(([, budget = ""]) => formatCost(3n * BigInt(budget), market.session.token));
      assert.deepEqual(new Set(totals.map((total) => `At most ${total} for 3 runs`)), new Set([shown]));
    }),
  ]);
});
