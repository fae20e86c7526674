import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { looksRight } from "./browser.ts";
import { latin1 } from "./data-files.ts";
import { addData } from "./data-panel.ts";
import { button, download, endOfRun, field, PAY, RUN_PAGE } from "./task-path.ts";

/**
 * Starts on the page of a run that has tuned a text classifier, labels a new file with its button, and ends on the page of
 * that second run. The file is a German spreadsheet's, from a Mac, with a blank row and names of its own for its columns. `labelled` maps
 * each text to its true label, and has no semicolons or quotes. Returns the predicted labels.
 */
export async function labelNewFile(
  page: Page,
  labelled: Readonly<Record<string, string>>,
): Promise<string[]> {
  const rows = Object.entries(labelled).map(
    ([text, label], at) => `00${at};${text};-12,50;"see;=2+3";${label};=1+1;Müller;+1 (555) 010-9999`,
  );
  const lines = ["Id;Request;Amount;Note;Truth;Sum;Name;Phone", ";;;;;;;", ...rows];
  const tuneUrl = page.url();
  await button(page, "Label a new file").click();
  const dialog = page.getByRole("dialog", { name: "Label a new file" });
  await addData(page, "new.csv", latin1(lines.join("\r\n").replaceAll("ü", "\x9f")));
  await dialog.getByText("is not text in the encoding UTF-8").waitFor();
  await field(page, "Encoding").selectOption("macintosh");
  await field(page, "Input column").selectOption("Request");
  await dialog.getByText(`has ${rows.length + 1} rows, and gets "prediction", "confidence"`).waitFor();
  await field(page, "True labels").selectOption("Truth");
  await dialog.getByText(`is scored on ${rows.length} true labels`).waitFor();
  await looksRight(page, "predict-dialog");
  await button(dialog, "Show the price").click();
  const refusal = page.getByRole("dialog", { name: "Nothing was ordered" });
  await button(page, PAY).or(refusal).waitFor();
  if (await refusal.isVisible()) assert.fail(await refusal.innerText());
  await button(page, PAY).click();
  await page.waitForURL(({ href }) => RUN_PAGE.test(href) && href !== tuneUrl);
  await page.getByRole("heading", { level: 1, name: /-predict/ }).waitFor();
  assert.equal(await endOfRun(page), "Succeeded", await page.locator("main").innerText());

  await page.getByRole("heading", { name: `${rows.length} rows got a prediction.` }).waitFor();
  await page.getByText(new RegExp(`% accuracy and .* on ${rows.length} labelled rows`)).waitFor();
  await looksRight(page, "predict-result");
  const [saved, path] = await Promise.all([
    page.waitForEvent("download"),
    download(page, "Download the CSV file"),
  ]);
  assert.equal(saved.suggestedFilename(), "new-predictions.csv");
  const csv = readFileSync(path, "utf8");
  const added = "prediction;confidence;runner_up;runner_up_confidence;correct;cut";
  const [header, blank, ...predicted] = csv.trim().split("\r\n");
  assert.deepEqual([header, blank], [`${lines[0]};${added}`, `${lines[1]};;;;;;`]);
  const parts = predicted.map((line) => /^(.*);(\w+);[01],\d{4};\w+;0,\d{4};(?:yes|no);$/.exec(line) ?? []);
  assert.deepEqual(
    parts.map(([, own]) => own),
    rows.map((row) => row.replace("=1+1", "'=1+1")),
    csv,
  );
  return parts.map(([, , label = ""]) => label);
}
