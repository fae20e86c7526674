/** Deleting in the app: what goes from the browser and from the provider, also while that cannot be reached. */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { it } from "node:test";
import type { Page } from "playwright-core";
import { startDaemon } from "../../../devnet/market/src/provider.ts";
import { killDaemon } from "../../../test/kit/faults.ts";
import { TestMarket } from "../../../test/kit/market.ts";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { button, endOfRun, field, openDraft, orderRun, unfold } from "../task-path.ts";

const SCRIPT = "echo step 1 loss 0.5; echo ward-seven | tee /output/report";

/** Returns the keys of what the browser stores of runs, and the texts of their records. */
const storedIn = (page: Page): Promise<string> =>
  page.evaluate(async () => {
    const resultOf = <Value>(request: IDBRequest<Value>) =>
      new Promise<Value>((resolve) => request.addEventListener("success", () => resolve(request.result)));
    const [main, backups] = await Promise.all(
      ["dekuper", "dekuper-backups"].map((name) => resultOf(indexedDB.open(name))),
    );
    const storeOf = (name: string, database = main) =>
      (database as IDBDatabase).transaction(name).objectStore(name);
    const found = await Promise.all([
      resultOf(storeOf("records").getAll()),
      ...["drafts", "histories", "results", "endings"].map((name) => resultOf(storeOf(name).getAllKeys())),
      resultOf(storeOf("entries", backups).getAllKeys()),
    ]);
    return found.flat().join("\n");
  });

const TRACES = /ward-seven|^(sealed|files|entry|summary|usage) 0x|^0x/m;

it("the app deletes a run and a sweep, from the provider and from the browser", async (t) => {
  await using market = await TestMarket.open({ mode: "light", providers: 1 });
  await using browser = await launchHeadlessShell();
  const { network } = market.record;
  const app = await serveDapp(network);
  t.after(() => app.stop());
  const provider = market.provider(0);
  const { privateKey } = await market.account();
  const page = await (await newProfile(browser, signedIn(app.url, network, privateKey))).newPage();
  const pins = () => globSync("**/blobs/pins/*", { cwd: provider.nodeDir });
  const confirm = async (): Promise<void> => {
    await button(page, "Delete permanently").click();
    await page.waitForURL(`${app.url}/runs`);
  };

  await t.test("a run, after a warning that its result is not downloaded", async () => {
    await orderRun(page, app.url, { name: "private", script: SCRIPT });
    assert.equal(await endOfRun(page), "Succeeded");
    const address = page.url();
    assert.match(await storedIn(page), TRACES);
    await button(page, "Delete").click();
    await page.getByText("The files of private have not been downloaded").waitFor();
    await looksRight(page, "delete-run");
    await confirm();
    await page.getByText("No runs yet").waitFor();
    assert.deepEqual(pins(), []);
    await page.goto(address);
    await page.getByText(/private \(0x\w+\) was deleted on/).waitFor();
    assert.doesNotMatch(await storedIn(page), TRACES);
    await page.goto(`${app.url}/account`);
    await page.getByRole("region", { name: "Spending by run" }).getByText("private").waitFor();
  });

  await t.test("a sweep, whose provider answers only later", async () => {
    await openDraft(page, app.url, { name: "rates", script: SCRIPT });
    await unfold(page);
    await field(page, "Sweep").fill("LR=choice(1, 2)");
    await button(page, /^Run all 2/).click();
    await page.getByRole("link", { name: "rates", exact: true }).click();
    const summary = page.getByRole("region", { name: "Sweep rates" });
    await summary.getByText(/^2 succeeded/).waitFor();
    await button(summary, "Delete").click();
    await killDaemon(market, provider);
    await confirm();
    const warning = page.getByText(/provider1 has not confirmed the deletion of rates-\d, rates-\d/);
    await warning.waitFor();
    await looksRight(page, "delete-pending");
    await startDaemon(market.state, provider, {});
    await until("the deletion at the provider", () => pins().length === 0);
    await warning.waitFor({ state: "hidden" });
    assert.doesNotMatch(await storedIn(page), TRACES);
  });
});
