import type { BrowserContext, Locator, Page } from "playwright-core";
import { parse } from "yaml";

export const dataPanelOf = (page: Page): Locator => page.getByRole("region", { name: "Data", exact: true });

export const addData = (page: Page, name: string, content: string | Buffer): Promise<void> =>
  page
    .getByLabel("Choose a file")
    .setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from(content) });

/** Returns the task of the open draft, as the browser has stored it. */
export async function draftTaskOf(page: Page) {
  const stored = await page.evaluate<string>(
    'localStorage.getItem("dekuper.draft.3." + sessionStorage.getItem("dekuper.draft.3"))',
  );
  return parse(JSON.parse(stored).yaml);
}

/** Answers the page's requests to Hugging Face. */
export async function serveHub(
  context: BrowserContext,
  answer: (url: string) => Response | Promise<Response>,
): Promise<void> {
  await context.route("https://huggingface.co/api/models/**", async (route) => {
    const response = await answer(route.request().url());
    await route.fulfill({
      status: response.status,
      headers: { "access-control-allow-origin": route.request().headers().origin ?? "" },
      body: await response.text(),
    });
  });
}

/** Adds the page's text to a failure. */
export const explained = (page: Page, steps: () => Promise<void>) => (): Promise<void> =>
  steps().catch(async (cause: unknown) => {
    throw new Error(await page.locator("body").innerText(), { cause });
  });
