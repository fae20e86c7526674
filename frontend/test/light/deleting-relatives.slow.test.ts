/** Deleting a run in the app changes no other run's curve, outcome or total. */

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { it } from "node:test";
import { TestMarket } from "../../../test/kit/market.ts";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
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
} from "../task-path.ts";

/** The first run saves after step 3 and waits to be stopped. The second continues to step 6. */
const TRAINING = `from=$(cat $CHECKPOINT_DIR/step 2>/dev/null || echo 0)
echo 3 > $CHECKPOINT_DIR/step
for step in 1 2 3; do echo "step $((from + step)) loss 0.$((9 - from - step))"; done
[ $from = 3 ] || sleep 600`;

it("a deleted run still counts in its training and in its sweep", async (t) => {
  await using market = await TestMarket.open({ mode: "light", providers: 1 });
  await using browser = await launchHeadlessShell();
  const { network } = market.record;
  const app = await serveDapp(network);
  t.after(() => app.stop());
  const { privateKey } = await market.account();
  const page = await (await newProfile(browser, signedIn(app.url, network, privateKey))).newPage();
  const deleteRun = async (): Promise<void> => {
    const id = /0x[0-9a-f]{4}/.exec(page.url())?.[0];
    await button(page, "Delete").click();
    await page
      .getByRole("dialog")
      .getByText(new RegExp(`^Run ${id}….*, which started on`))
      .waitFor();
    await looksRight(page, "delete-which-run");
    await button(page, "Delete permanently").click();
    await page.waitForURL(`${app.url}/runs`);
  };

  await t.test("a resumed run keeps its whole curve and its total", async () => {
    await orderRun(page, app.url, { name: "ck", script: TRAINING });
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
    await deleteRun();
    await page.goto(resumed);
    await page.getByText(/0x.*, deleted/).waitFor();
    assert.equal(await total.innerText(), before);
    await looksRight(page, "training-with-deleted-run");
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

  await t.test("a sweep keeps its failure and its total", async () => {
    await openDraft(page, app.url, { name: "fit", script: "echo step 1 loss $LR; [ $LR != 1 ]" });
    await unfold(page);
    await field(page, "Sweep").fill("LR=choice(1, 2, 3)");
    await button(page, /^Run all 3/).click();
    await page.getByRole("link", { name: "fit", exact: true }).click();
    const summary = page.getByRole("region", { name: "Sweep fit" });
    await button(summary, "Delete").waitFor();
    await summary.getByText(/2 succeeded.*1 failed/).waitFor();
    const [address, total] = [page.url(), await summary.getByText(/^Total:/).innerText()];

    await summary.getByRole("link", { name: "fit-1" }).click();
    await endOfRun(page);
    await deleteRun();
    await page.goto(address);
    await summary.getByText(/2 succeeded.*1 failed/).waitFor();
    await summary.getByText(total, { exact: true }).waitFor();
    assert.equal(await summary.getByRole("link", { name: "fit-1" }).count(), 0);
  });
});
