/** Deleting in the app: what goes from the browser and from the provider, also while that cannot be reached, and what still counts. */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { it } from "node:test";
import type { Page } from "playwright-core";
import { startDaemon } from "../../../../devnet/market/src/provider.ts";
import { killDaemon } from "../../../../test/kit/faults.ts";
import { until } from "../../../../test/kit/until.ts";
import type { AppMarket } from "../../app-market.ts";
import { looksRight } from "../../browser.ts";
import {
  button,
  download,
  endOfRun,
  field,
  openDraft,
  openTab,
  orderRun,
  runDraft,
  stopRun,
  unfold,
} from "../../task-path.ts";

const SCRIPT = "echo step 1 loss 0.5; echo ward-seven | tee /output/report";
/** The first run saves after step 3 and waits to be stopped. The second continues to step 6. */
const TRAINING = `from=$(cat $CHECKPOINT_DIR/step 2>/dev/null || echo 0)
echo 3 > $CHECKPOINT_DIR/step
for step in 1 2 3; do echo "step $((from + step)) loss 0.$((9 - from - step))"; done
[ $from = 3 ] || sleep 600`;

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

export function testDeleting({ fixture, url, visitor }: AppMarket): void {
  const provider = fixture.provider(0);
  const only = [provider.operator.address];

  async function confirm(page: Page): Promise<void> {
    await button(page, "Delete permanently").click();
    await page.waitForURL(`${url}/runs`);
  }

  it("the app deletes a run and a sweep, from the provider and from the browser", async (t) => {
    await using user = await visitor();
    const { page } = user;
    const allPins = () => globSync("**/blobs/pins/*", { cwd: provider.nodeDir });
    const ofOthers = new Set(allPins());
    const pins = () => allPins().filter((pin) => !ofOthers.has(pin));

    await t.test("a run, after a warning that its result is not downloaded", async () => {
      await orderRun(page, url, { name: "private", script: SCRIPT, only });
      assert.equal(await endOfRun(page), "Succeeded");
      const address = page.url();
      assert.match(await storedIn(page), TRACES);
      assert.notDeepEqual(pins(), []);
      await button(page, "Delete").click();
      await page.getByText("The files of private have not been downloaded").waitFor();
      await looksRight(page, "delete-run");
      await confirm(page);
      await page.getByText("No runs yet").waitFor();
      assert.deepEqual(pins(), []);
      await page.goto(address);
      await page.getByText(/private \(0x\w+\) was deleted on/).waitFor();
      assert.doesNotMatch(await storedIn(page), TRACES);
      await page.goto(`${url}/account`);
      await page.getByRole("region", { name: "Spending by run" }).getByText("private").waitFor();
    });

    const summary = page.getByRole("region", { name: "Sweep rates" });

    await t.test("a trial, whose failure and cost stay in its sweep", async () => {
      await openDraft(page, url, { name: "rates", script: `${SCRIPT}; [ $LR != 1 ]`, only });
      await unfold(page);
      await field(page, "Sweep").fill("LR=choice(1, 2, 3)");
      await button(page, /^Run all 3/).click();
      await page.getByRole("link", { name: "rates", exact: true }).click();
      await button(summary, "Delete").waitFor();
      await summary.getByText(/2 succeeded.*1 failed/).waitFor();
      const [address, total] = [page.url(), await summary.getByText(/^Total:/).innerText()];

      await summary.getByRole("link", { name: "rates-1" }).click();
      await endOfRun(page);
      await button(page, "Delete").click();
      await confirm(page);
      await page.goto(address);
      await summary.getByText(/2 succeeded.*1 failed/).waitFor();
      await summary.getByText(total, { exact: true }).waitFor();
      assert.equal(await summary.getByRole("link", { name: "rates-1" }).count(), 0);
    });

    await t.test("the rest of that sweep, whose provider answers only later", async () => {
      await button(summary, "Delete").click();
      await killDaemon(fixture, provider);
      await confirm(page);
      const warning = page.getByText(/provider1 has not confirmed the deletion of rates-\d, rates-\d/);
      await warning.waitFor();
      await looksRight(page, "delete-pending");
      await startDaemon(fixture.state, provider, {});
      await until("the deletion at the provider", () => pins().length === 0);
      await warning.waitFor({ state: "hidden" });
      assert.doesNotMatch(await storedIn(page), TRACES);
    });
  });

  it("a resumed run keeps its whole curve and its total when the run before it is deleted", async () => {
    await using user = await visitor();
    const { page } = user;
    await orderRun(page, url, { name: "ck", script: TRAINING });
    await page.getByText("step 3 loss 0.6").first().waitFor();
    await stopRun(page);
    const stopped = page.url();
    await button(page, "Resume").click();
    await runDraft(page);
    assert.equal(await endOfRun(page), "Succeeded");
    const resumed = page.url();
    const total = page.getByRole("heading", { name: /^Training .* for 2 runs/ });
    const before = await total.innerText();

    await page.goto(stopped);
    const id = /0x[0-9a-f]{4}/.exec(stopped)?.[0];
    await button(page, "Delete").click();
    await page
      .getByRole("dialog")
      .getByText(new RegExp(`^Run ${id}….*, which started on`))
      .waitFor();
    await confirm(page);
    await page.goto(resumed);
    await page.getByText(/0x.*, deleted/).waitFor();
    assert.equal(await total.innerText(), before);
    await openTab(page, "Charts");
    await page.getByRole("slider", { name: "loss, by step" }).press("Home");
    await page.locator('[type=range][aria-valuetext*="0.8"]').waitFor();
    const rows = (await readFile(await download(page, "Download CSV"), "utf8")).trim().split(/\r?\n/);
    assert.deepEqual(rows.slice(1), ["1,0.8", "2,0.7", "3,0.6", "4,0.5", "5,0.4", "6,0.3"]);

    for (const address of [stopped, stopped.slice(0, -56)]) {
      await page.goto(address);
      await page.getByText("This run was deleted").waitFor();
      assert.equal(await button(page, "Try again").count(), 0);
    }
    await looksRight(page, "deleted-run");
  });
}
