import type { Locator, Page } from "playwright-core";

export const panelOf = (page: Page): Locator => page.getByRole("region", { name: "Machine and price" });

export const shows = (page: Page, command: string): Promise<void> =>
  panelOf(page).getByRole("figure").getByText(command, { exact: true }).waitFor();

export const logs = (page: Page, line: string): Promise<void> =>
  page.getByRole("log").getByText(line).waitFor();

export const example = (page: Page, name: string): Promise<void> =>
  page.getByRole("radio", { name, exact: true }).click();

/** Returns the keys under which the browser has stored drafts and their files. */
export const copiesIn = (page: Page): Promise<string[]> =>
  page.evaluate(`new Promise((done) => {
    indexedDB.open("dekuper").onsuccess = ({ target }) =>
      (target.result.transaction("drafts").objectStore("drafts").getAllKeys().onsuccess = ({ target }) => done(target.result));
  })`);
