/** The app's launches cost what it says, also if its page goes away between the order and the task's key. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { MIN_SECONDS } from "@dekuper/protocol";
import { until } from "../../../../test/kit/until.ts";
import type { AppMarket } from "../../app-market.ts";
import type { Page } from "../../browser.ts";
import { clickRun, endOfRun, openDraft } from "../../task-path.ts";

const IS_LEAVING_QUESTIONED = '!dispatchEvent(new Event("beforeunload", { cancelable: true }))';

export function testInterruptedLaunches({ chain, url, visitor }: AppMarket): void {
  /** Orders a run. The page never hears that the chain has taken the order. */
  async function untilOrderIsSent(page: Page): Promise<void> {
    const isSent = Promise.withResolvers<void>();
    let isHeld = false;
    await page.route(`${chain.rpcUrl}/**`, async (route) => {
      if (isHeld || !route.request().postData()?.includes("eth_sendRawTransaction")) return route.continue();
      isHeld = true;
      await route.fetch();
      isSent.resolve();
    });
    await openDraft(page, url, {});
    await clickRun(page);
    await isSent.promise;
  }

  it("a launch warns of leaving once its order is sent, and costs a minute at most if the page closes", async () => {
    await using user = await visitor();
    const { page, context: profile, runs: orders } = user;
    await untilOrderIsSent(page);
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
  });

  it("a launch starts the command after a reload at that step, on the same order", async () => {
    await using user = await visitor();
    const { page } = user;
    await untilOrderIsSent(page);
    await page.reload();
    assert.equal(await endOfRun(page), "Succeeded");
    assert.deepEqual(
      (await user.runs()).map(({ taskId }) => `${url}/runs/${taskId}`),
      [page.url()],
    );
    assert.equal(await page.evaluate(IS_LEAVING_QUESTIONED), false);
  });
}
