import type { Page } from "playwright-core";

/** Opens a page by its link in the app's header. Loads the app first if the tab does not show it. */
export async function openPage(page: Page, url: string, name: string): Promise<void> {
  if (!page.url().startsWith(url)) await page.goto(url);
  const link = page.getByRole("navigation").getByRole("link", { name, exact: true });
  const path = await link.getAttribute("href");
  await link.click();
  await page.waitForURL(`${url}${path}`);
}

/** Fills in the batch template, runs it, and opens the run's page. Throws what the page says instead. */
export async function orderRun(
  page: Page,
  url: string,
  run: {
    readonly name?: string;
    readonly script?: string;
    readonly workers?: number;
    /** Given for the first run: the wallet that signs in and adds money. */
    readonly wallet?: string;
  },
): Promise<void> {
  await openPage(page, url, "New run");
  if (run.name !== undefined) await page.getByLabel("Name").fill(run.name);
  if (run.script !== undefined) await page.getByLabel("Script (sh)").fill(run.script);
  if (run.workers !== undefined) await page.getByLabel("Workers").fill(String(run.workers));
  await page.getByRole("button", { name: /^Run for/ }).click();
  if (run.wallet !== undefined) {
    await page.getByRole("dialog").getByRole("button", { name: run.wallet }).click();
    await page
      .getByRole("dialog")
      .getByRole("button", { name: /^Add 20/ })
      .click();
  }
  const failure = page
    .getByRole("alert")
    .filter({ hasText: /[A-Z]+_[A-Z]+/ })
    .first();
  await Promise.race([
    page.waitForURL(/\/runs\/0x[0-9a-f]{64}$/),
    failure.waitFor().then(async () => {
      throw new Error(await failure.innerText());
    }),
  ]);
}

/** Waits on a run's page until the run is over, and returns how it ended. */
export async function endOfRun(page: Page): Promise<string> {
  const title = page.getByRole("heading", { level: 2, name: /^(Done|Failed|Stopped (at|by)|Ended without)/ });
  await title.waitFor();
  return title.innerText();
}
