import type { Locator, Page } from "playwright-core";
import { parse } from "yaml";
import { newDraft } from "../features/draft/draft.ts";
import { withFields } from "../features/draft/edit.ts";
import { field } from "./task-path.ts";

/** The price with its notices, and the offers. */
export const panelOf = (page: Page): Locator =>
  page.getByRole("region", { name: /^(Machine and price|Offers)$/ });

export const shows = (page: Page, command: string): Promise<void> =>
  panelOf(page).getByRole("figure").getByText(command, { exact: true }).waitFor();

export const logs = (page: Page, line: string): Promise<void> =>
  page.getByRole("log").getByText(line).waitFor();

/** Opens one of the four choices, such as `Your data`, or another draft by its name. */
export async function chooseStart(page: Page, name: string): Promise<void> {
  await page.getByRole("radio", { name, exact: true }).click();
  await page.getByRole("radio", { name, exact: true, checked: true }).waitFor();
}

/** Opens the task.yaml tab, and returns its text. */
export async function openTaskFile(page: Page): Promise<string> {
  await page.getByRole("radio", { name: "task.yaml", exact: true }).check();
  const editor = field(page, "task.yaml");
  await editor.getByText(/\S/).first().scrollIntoViewIfNeeded();
  // The editor draws only the lines near its viewport.
  await editor.locator(".cm-gap").waitFor({ state: "detached" });
  return (await editor.locator(".cm-line").allTextContents()).join("\n");
}

export const taskOf = async (page: Page): Promise<Record<string, unknown>> => parse(await openTaskFile(page));

/** Types fields into the task.yaml tab. Their paths are dotted, such as `resources.memory`. */
export async function setTaskFields(page: Page, fields: Record<string, unknown>): Promise<void> {
  const { yaml } = withFields(newDraft({ yaml: await openTaskFile(page) }), fields);
  await field(page, "task.yaml").fill(yaml);
}

/** Returns the keys under which the browser has stored drafts and their files. */
export const copiesIn = (page: Page): Promise<string[]> =>
  page.evaluate(`new Promise((done) => {
    indexedDB.open("dekuper").onsuccess = ({ target }) =>
      (target.result.transaction("drafts").objectStore("drafts").getAllKeys().onsuccess = ({ target }) => done(target.result));
  })`);
