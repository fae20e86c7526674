import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { looksRight } from "./browser.ts";
import { button, download, endOfRun, field, PAY, RUN_PAGE } from "./task-path.ts";

/**
 * Starts on the page of a run that has tuned a text classifier, labels a new file with its button, and ends on the page of
 * that second run. The file's column has a name of its own. The texts must have no commas or quotes. Returns their labels.
 */
export async function labelNewFile(page: Page, texts: readonly string[]): Promise<string[]> {
  const rows = texts.map((text, at) => `00${at},${text},=1+1`);
  const tuneUrl = page.url();
  await button(page, "Label a new file").click();
  const dialog = page.getByRole("dialog", { name: "Label a new file" });
  await dialog.getByLabel("Choose a file").setInputFiles({
    name: "new.csv",
    mimeType: "text/csv",
    buffer: Buffer.from(["Id,Request,Note", ...rows].join("\n")),
  });
  await field(page, "Input column").selectOption("Request");
  await dialog.getByText(`has ${texts.length} rows, and gets "prediction", "confidence"`).waitFor();
  await looksRight(page, "predict-dialog");
  await button(dialog, "Show the price").click();
  const refusal = page.getByRole("dialog", { name: "Nothing was ordered" });
  await button(page, PAY).or(refusal).waitFor();
  if (await refusal.isVisible()) assert.fail(await refusal.innerText());
  await button(page, PAY).click();
  await page.waitForURL(({ href }) => RUN_PAGE.test(href) && href !== tuneUrl);
  await page.getByRole("heading", { level: 1, name: /-predict/ }).waitFor();
  assert.equal(await endOfRun(page), "Done", await page.locator("main").innerText());

  await page.getByRole("heading", { name: `${texts.length} rows got a prediction.` }).waitFor();
  await looksRight(page, "predict-result");
  const [header, ...lines] = readFileSync(await download(page, "Download the CSV file"), "utf8")
    .trim()
    .split("\r\n");
  assert.equal(header, "Id,Request,Note,prediction,confidence");
  const cells = lines.map((line) => line.split(","));
  assert.deepEqual(
    cells.map((own) => own.slice(0, 3)),
    texts.map((text, at) => [`00${at}`, text, "'=1+1"]),
  );
  return cells.map(([, , , label = ""]) => label);
}
