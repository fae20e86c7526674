/**
 * `npm run pictures:readme -- FOLDER` trains the default classifier in the app, and saves its page for the README. The folder has
 * the `train.csv` of Banking77, from github.com/PolyAI-LDN/task-specific-datasets.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { looksRight } from "../browser.ts";
import { addData } from "../data-panel.ts";
import { button, endOfRun, runDraft } from "../task-path.ts";
import { openRecipeMarket } from "./recipe-market.ts";

const PICTURE = join(import.meta.dirname, "../../../docs/images/app-sample.png");
/** Few enough for a CPU. State it in the README's caption, with the data's credit. */
const ROWS_PER_LABEL = 12;
const TRAINING_TIMEOUT_MS = 3_600_000;

/** Takes evenly spaced rows of each label. A label is a row's last field, and a quoted text may have line breaks. */
function sampleOf(csv: string): string {
  const [header, ...rows] = csv.match(/(?:"[^"]*"|[^"\r\n])+/g) ?? [];
  const chosen = [...Map.groupBy(rows, (row) => row.split(",").at(-1)).values()].flatMap((own) =>
    Array.from({ length: ROWS_PER_LABEL }, (_, at) => own[Math.floor((at * own.length) / ROWS_PER_LABEL)]),
  );
  return [header, ...chosen].join("\n");
}

const folder = process.argv[2] ?? assert.fail("Name the folder that has Banking77's train.csv.");
const csv = sampleOf(readFileSync(join(folder, "train.csv"), "utf8"));
await using stack = new AsyncDisposableStack();
const { url, visit } = await openRecipeMarket(stack, 1);
await visit(
  async (page) => {
    await page.goto(`${url}/submit`);
    await button(page, "Move to the balance").click();
    await addData(page, "banking77.csv", csv);
    await runDraft(page);
    page.setDefaultTimeout(TRAINING_TIMEOUT_MS);
    assert.equal(await endOfRun(page), "Succeeded");
    await page.getByText(/ in total, at/).waitFor();
    const model = page.getByRole("region", { name: "Model" });
    const last = model.getByRole("table", { name: "Most confused labels" });
    await page.setViewportSize({ width: 1200, height: 1600 });
    const { y = 0, height = 0 } = (await last.locator("..").boundingBox()) ?? {};
    await page.screenshot({
      path: PICTURE,
      clip: { x: 0, y: 0, width: 1200, height: Math.round(y + height + 18) },
    });
    console.log(await model.innerText());
    await looksRight(page, "banking77-result");
  },
  { deviceScaleFactor: 1.5 },
);
