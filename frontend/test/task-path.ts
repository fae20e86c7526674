import assert from "node:assert/strict";
import type { Locator, Page } from "playwright-core";
import { stringify } from "yaml";

export const button = (within: Page | Locator, name: string | RegExp): Locator =>
  within.getByRole("button", { name, exact: true });
export const field = (page: Page, label: string): Locator =>
  page.getByLabel(label, { exact: true }).and(page.locator(":not([type=radio])"));
export const RUN = /^Run (all \d+ )?for/;
export const PAY = /^Pay at most/;
export const RUN_PAGE = /\/runs\/0x[0-9a-f]{64}(-\d+)?$/;

/** Opens a page or a run's tab by its link. Loads the app first if the tab does not show it. */
export async function openPage(page: Page, url: string, name: string): Promise<void> {
  if (!page.url().startsWith(url)) await page.goto(url);
  if (name === "Balance") await button(page, /^Balance /).click();
  const link =
    name === "Balance"
      ? page.getByRole("link", { name: "payments and key" })
      : page.getByRole("navigation").getByRole("link", { name, exact: true });
  const path = await link.getAttribute("href");
  await link.click();
  await page.waitForURL(`${url}${path}`);
}

export const openTab = (page: Page, name: string): Promise<void> =>
  openPage(page, new URL(page.url()).origin, name);

/** Unfolds the form's controls for a managed run and a sweep. */
export async function unfold(page: Page): Promise<void> {
  await page
    .locator("details", { hasText: "More ways to run" })
    .evaluate((group) => group.setAttribute("open", ""));
}

/** Drops a folder of this machine on the form, as the file manager does. The page gets a handle for it. */
export async function dropFolder(page: Page, folder: string, onText = "or drop them here"): Promise<void> {
  await page.getByText(onText).scrollIntoViewIfNeeded();
  const { x = 0, y = 0 } = (await page.getByText(onText).boundingBox()) ?? {};
  const session = await page.context().newCDPSession(page);
  const data = { items: [], files: [folder], dragOperationsMask: 1 };
  for (const type of ["dragEnter", "dragOver", "drop"] as const)
    await session.send("Input.dispatchDragEvent", { type, x: x + 5, y: y + 5, data });
  await session.detach();
}

/** A small task in the image `busybox`. Other fields are those of a task file. */
export interface SmallTask {
  readonly name?: string;
  readonly script?: string;
  readonly resources?: object;
  readonly [field: string]: unknown;
}

/** Opens a small task in the form, as a link does. */
export async function openDraft(
  page: Page,
  url: string,
  { script = "echo hello", resources, ...more }: SmallTask,
): Promise<void> {
  const task = {
    name: "small",
    template: "batch",
    command: script,
    ...more,
    resources: { memory: "64Mi", storage: "64Mi", duration: "30m", ...resources },
  };
  const link = `/submit#${new URLSearchParams({ "task.yaml": stringify(task, { lineWidth: 0 }) })}`;
  if (page.url().startsWith(url)) {
    await openPage(page, url, "Docs");
    // The address changes before the page does, and a form that is still there, or still loading, would not read the link.
    await page.getByRole("heading", { level: 1 }).filter({ hasNotText: "New run" }).waitFor();
    await page.evaluate(`next.router.push(${JSON.stringify(link)})`);
  } else await page.goto(url + link);
  await page.waitForURL(`${url}/submit`);
}

/** Clicks Run. `wallet` signs in and adds money. */
export async function clickRun(page: Page, wallet?: string): Promise<void> {
  await button(page, RUN).click();
  if (wallet === undefined) return;
  await page.getByRole("dialog").getByRole("button", { name: wallet }).click();
  await button(page.getByRole("dialog"), /^Add 20/).click();
}

/** Orders the open draft, and waits for its run's page. Throws what the page says instead. */
export async function runDraft(page: Page, wallet?: string): Promise<void> {
  const order = async () => {
    await clickRun(page, wallet);
    await page.waitForURL(RUN_PAGE);
  };
  await order().catch(async (cause: unknown) => {
    throw new Error(await page.locator("body").innerText(), { cause });
  });
}

export async function orderRun(
  page: Page,
  url: string,
  { wallet, ...task }: SmallTask & { readonly wallet?: string },
): Promise<void> {
  await openDraft(page, url, task);
  await runDraft(page, wallet);
}

export const untilRunning = (page: Page): Promise<void> =>
  page.getByRole("heading", { name: /^Running for/ }).waitFor();

/** Waits on a run's page until the run is over, and returns how it ended. */
export async function endOfRun(page: Page): Promise<string> {
  const title = page.locator("h2[data-live=false]", { hasNotText: /^Ended$/ });
  await title.waitFor();
  return title.innerText();
}

export async function stopRun(page: Page): Promise<string> {
  await page.getByRole("navigation", { name: "Run" }).waitFor();
  await button(page, "Stop").click();
  await button(page, "Stop and save").click();
  return endOfRun(page);
}

/** Clicks a button, and returns the path of the file that it saves. */
export async function download(page: Page, name: string | RegExp): Promise<string> {
  const [saved] = await Promise.all([page.waitForEvent("download"), button(page, name).click()]);
  const failure = await saved.failure();
  if (failure !== null)
    assert.fail(`The download was ${failure}. The page says: ${await page.locator("main").innerText()}`);
  return saved.path();
}

/** Returns all that the page's origin has stored, as text. */
export function storedText(page: Page): Promise<string> {
  return page.evaluate(`(async () => {
    const answer = (request) => new Promise((done) => (request.onsuccess = () => done(request.result)));
    const textOf = async (value) =>
      value instanceof Blob ? value.text()
      : value instanceof Uint8Array ? new TextDecoder().decode(value)
      : value !== Object(value) ? String(value)
      : (await Promise.all((value instanceof Map ? [...value] : Object.values(value)).map(textOf))).join(" ");
    const database = await answer(indexedDB.open("dekuper"));
    const stores = [...database.objectStoreNames].map((name) => answer(database.transaction(name).objectStore(name).getAll()));
    return textOf([{ ...localStorage }, { ...sessionStorage }, await Promise.all(stores)]);
  })()`);
}
