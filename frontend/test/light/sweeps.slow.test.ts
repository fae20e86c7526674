/** A sweep in the app: its ranking, its CSV, and a fix that runs only the trial that failed. */

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { it } from "node:test";
import { TestMarket } from "../../../test/kit/market.ts";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { button, download, field, openDraft, unfold } from "../task-path.ts";

const SCRIPT = `[ $LR$SEED != 22 ] || exit 3
echo step 1 val_loss 0.9; echo step 2 val_loss 0.$LR$SEED; echo step 3 val_loss 0.$((9 - LR))`;

it("a sweep is ranked by the mean of its best values, and a fix pays only for its failed trial", async (t) => {
  await using market = await TestMarket.open({ mode: "light", providers: 2 });
  await using browser = await launchHeadlessShell();
  const { network } = market.record;
  const app = await serveDapp(network);
  t.after(() => app.stop());
  const { address, privateKey } = await market.account();
  const page = await (await newProfile(browser, signedIn(app.url, network, privateKey))).newPage();
  await openDraft(page, app.url, { name: "rates", script: SCRIPT });
  await unfold(page);
  await field(page, "Sweep").fill("LR=choice(1, 2) SEED=1..2");
  await button(page, /^Run all 4/).click();

  const row = page.getByRole("article", { name: "rates", exact: true });
  await row.filter({ hasText: /Sweep of 4 runs.*1 failed.*3 succeeded, 1 failed.*Best: LR=1/ }).waitFor();
  await button(row, "Fix").click();
  await button(page, /^Run 1 of 4 for/).waitFor();
  await looksRight(page, "sweep-fix");
  await field(page, "Command").fill(SCRIPT.replace("exit 3", "true"));
  await button(page, /^Run 1 of 4 for/).click();

  const summary = page.getByRole("region", { name: "Sweep rates" });
  await summary.getByText(/^4 succeeded\. LR=1 has the lowest mean val_loss over SEED\.$/).waitFor();
  assert.equal((await market.session.market.runs(address)).length, 5);
  const trials = summary.getByRole("table", { name: "Trials of rates" }).getByRole("row");
  await trials
    .nth(1)
    .filter({ hasText: /LR=1 SEED=1.*0\.11.*step 2.*0\.8.*v1/ })
    .waitFor();
  await trials.filter({ hasText: /LR=2 SEED=2.*Succeeded.*v2/ }).waitFor();
  await looksRight(page, "sweep-ranked");
  const table = await readFile(await download(page, "Download CSV"), "utf8");
  assert.match(table, /^trial,LR,SEED,best val_loss,.*\r\nrates-1,1,1,0\.11,2,/);
});

it("a sweep whose trials fail alike launches no more, until the user asks for all", async (t) => {
  await using market = await TestMarket.open({ mode: "light", providers: 1 });
  await using browser = await launchHeadlessShell();
  const { network } = market.record;
  const app = await serveDapp(network);
  t.after(() => app.stop());
  const { privateKey } = await market.account();
  const page = await (await newProfile(browser, signedIn(app.url, network, privateKey))).newPage();
  await openDraft(page, app.url, {
    name: "broken",
    script: "echo $N >n; echo 'ImportError: no helpers'; exit 1",
  });
  await unfold(page);
  await field(page, "Sweep").fill("N=1..30");
  await button(page, /^Run all 30/).click();

  const row = page.getByRole("article", { name: "broken", exact: true });
  await button(row, "Launch all").waitFor({ timeout: 120_000 });
  await row.getByRole("link").first().click();
  await page.getByText(/^Not launched, because \d+ trials failed alike .*ImportError: no helpers/).waitFor();
  await looksRight(page, "sweep-failing-alike");
  await button(page, "Launch all").first().click();
  await button(page, /^Run all 30/).click();
  const summary = page.getByRole("region", { name: "Sweep broken" });
  await summary.getByText(/^30 failed/).waitFor({ timeout: 120_000 });
});
