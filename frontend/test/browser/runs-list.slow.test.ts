import assert from "node:assert/strict";
import { test } from "node:test";
import { addEarlierRuns } from "../../../bench/earlier-runs.ts";
import { sized } from "../../../test/kit/sizes.ts";
import { until } from "../../../test/kit/until.ts";
import { openHistoryMarket } from "../history-market.ts";
import { firstViewKb } from "../scripts-size.ts";

const RUNS = sized(120, 500);

test("a long list of runs has only the rows near the window, and its first view is under 200 kB", async () => {
  await using stack = new AsyncDisposableStack();
  const { market, url, browserWith } = await openHistoryMarket(stack);
  const account = await market.account({ balance: 100 });
  await addEarlierRuns(market, account, RUNS);
  const { page } = stack.use(await browserWith(account.key));
  await page.goto(`${url}/runs`);
  await page.getByRole("article", { name: `earlier-${RUNS - 1}` }).waitFor();
  assert.ok((await page.getByRole("article").count()) < 40);
  await page.getByRole("button", { name: "Newest first" }).click();
  await page.getByRole("article", { name: `earlier-${RUNS - 1}` }).waitFor({ state: "detached" });
  await until("the end of the list", async () => {
    await page.evaluate("scrollBy(0, 1e6)");
    return page.getByRole("article", { name: `earlier-${RUNS - 1}` }).isVisible();
  });
  assert.ok((await page.getByRole("article").count()) < 40);
  for (const path of ["/", "/runs"]) assert.ok((await firstViewKb(url + path)) < 200, path);
});
