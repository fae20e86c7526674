/** A sweep in the app: its ranking, its CSV, and a fix that runs only the trial that failed. */

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { it } from "node:test";
import { formatCost } from "@dekuper/protocol";
import type { AppMarket } from "../../app-market.ts";
import { looksRight } from "../../browser.ts";
import { button, download, field, openDraft, storedText, unfold } from "../../task-path.ts";

const SCRIPT = `[ $LR$SEED != 22 ] || exit 3
echo step 1 val_loss 0.9; echo step 2 val_loss 0.$LR$SEED; echo step 3 val_loss 0.$((9 - LR))`;

export function testSweeps({ fixture, url, visitor }: AppMarket): void {
  it("a sweep stays within the form's maximum, is ranked by the mean of its best values, and a fix pays only for its failed trial", async () => {
    await using user = await visitor();
    const { page } = user;
    await openDraft(page, url, { name: "rates", script: SCRIPT });
    await unfold(page);
    await field(page, "Sweep").fill("LR=choice(1, 2) SEED=1..2");
    await page.getByText(/The runs may go to provider\d or provider\d\. .* only for replacing/).waitFor();
    const shown = await page.getByText(/^At most .* for 4 runs$/).innerText();
    await button(page, /^Run all 4/).click(); // a higher price would open a dialog

    const row = page.getByRole("article", { name: "rates", exact: true });
    await row.filter({ hasText: /Sweep of 4 runs.*1 failed.*3 succeeded, 1 failed.*Best: LR=1/ }).waitFor();
    const budgets = (await storedText(page)).matchAll(/"budget":\s*\{\s*"amount":\s*"(\d+)"/g);
    const totals = budgets.map(([, budget = ""]) => formatCost(4n * BigInt(budget), fixture.session.token));
    assert.deepEqual(new Set(totals.map((total) => `At most ${total} for 4 runs`)), new Set([shown]));
    await button(row, "Fix").click();
    await button(page, /^Run 1 of 4 for/).waitFor();
    await field(page, "Command").fill(SCRIPT.replace("exit 3", "true"));
    await button(page, /^Run 1 of 4 for/).click();

    const summary = page.getByRole("region", { name: "Sweep rates" });
    await summary.getByText(/^4 succeeded\. LR=1 has the lowest mean val_loss over SEED\.$/).waitFor();
    assert.equal((await user.runs()).length, 5);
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

  it("a sweep whose trials fail alike launches no more, until the user asks for all", async () => {
    await using user = await visitor();
    const { page } = user;
    await openDraft(page, url, {
      name: "broken",
      only: [fixture.provider(0).operator.address],
      script: "echo $N >n; echo 'ImportError: no helpers'; exit 1",
    });
    await unfold(page);
    await field(page, "Sweep").fill("N=1..24");
    await button(page, /^Run all 24/).click();

    const row = page.getByRole("article", { name: "broken", exact: true });
    await button(row, "Launch all").waitFor();
    await row.getByRole("link").first().click();
    await page
      .getByText(/^Not launched, because \d+ trials failed alike .*ImportError: no helpers/)
      .waitFor();
    await looksRight(page, "sweep-failing-alike");
    await button(page, "Launch all").first().click();
    await button(page, /^Run all 24/).click();
    const summary = page.getByRole("region", { name: "Sweep broken" });
    await summary.getByText(/^24 failed/).waitFor();
  });
}
