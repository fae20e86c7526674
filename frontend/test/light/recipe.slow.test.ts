/** The app trains a real pretrained model, with the real package index and Hub. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, it } from "node:test";
import { MAX_COPY_BYTES } from "../../../packages/client/src/run/memory/copies.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { checkData, type DataOptions } from "../../../packages/tune/src/dataset/check.ts";
import { loseProvider } from "../../../test/kit/faults.ts";
import { HOLD } from "../../../test/kit/tasks.ts";
import { until } from "../../../test/kit/until.ts";
import { looksRight, type Page } from "../browser.ts";
import { latin1, monthsWorkbook, ticketLines } from "../data-files.ts";
import { addData, dataPanelOf, draftTaskOf } from "../data-panel.ts";
import { logs, setTaskFields } from "../form-page.ts";
import { labelNewFile } from "../label-file.ts";
import {
  button,
  download,
  dropFolder,
  endOfRun,
  field,
  orderRun,
  PAY,
  RUN,
  runDraft,
  stopRun,
  storedText,
  untilRunning,
} from "../task-path.ts";
import { openRecipeMarket } from "./recipe-market.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { market, url, visit } = await openRecipeMarket(stack, 2);

/** The weights of the default model. A checkpoint has them, and the optimizer's state. */
const MODEL_BYTES = 90e6;

/** Notes the text of each warning and failure that the page ever shows. */
const WATCH_ALARMS = `window.alarms = new Set();
new MutationObserver(() => {
  for (const notice of document.querySelectorAll("main div:is([data-tone=warning], [data-tone=bad])"))
    alarms.add(notice.textContent);
}).observe(document.body, { childList: true, subtree: true })`;

/** Returns the size of the whole checkpoint in the browser's backup, in bytes, or 0 without one. */
const backedUpBytes = (page: Page): Promise<number> =>
  page.evaluate(`(async () => {
    const answer = (request) => new Promise((done) => (request.onsuccess = () => done(request.result)));
    const entries = (await answer(indexedDB.open("dekuper-backups"))).transaction("entries").objectStore("entries");
    const name = (await answer(entries.getAllKeys())).find((key) => key.endsWith("/checkpoint 0"));
    if (name === undefined) return 0;
    const { parts } = JSON.parse(new TextDecoder().decode(await answer(entries.get(name))));
    return parts.reduce((sum, { size }) => sum + size, 0);
  })()`);

const untilBackedUp = (page: Page, moreThanBytes: number): Promise<unknown> =>
  until("the backup of a checkpoint", async () => (await backedUpBytes(page)) > moreThanBytes);

it("the sample gets a default model, a price and the size of its backup", () =>
  visit(async (page) => {
    await page.goto(url);
    await page.getByRole("link", { name: "Start a run" }).click();
    await button(page, "Use the sample").click();
    await page.getByText(/^Roughly [\d.]+ dUSD to [\d.]+ dUSD, for \d+m to/).waitFor();
    await page.getByText(/your browser backs up the run's checkpoint, of up to about \d+ MB/).waitFor();
    await page.getByRole("button", { name: /all-MiniLM-L6-v2/, pressed: true }).waitFor();
    await button(page, RUN).click({ trial: true });
    await looksRight(page, "sample-plan");
  }));

it("a spreadsheet's CSV becomes a classifier across a move and a backup, without a warning, and labels a new file", (t) =>
  visit(async (page, user) => {
    const csv = join(scratchFolder(), "tickets.csv");
    writeFileSync(csv, readFileSync(new URL("tickets.csv", import.meta.url)));
    const panel = dataPanelOf(page);
    await page.goto(`${url}/submit?start=data`);
    await dropFolder(page, csv, "Drop your data here");
    await field(page, "Text column").selectOption("Subject");
    await field(page, "Label column").selectOption("Team");
    await panel.getByText("row 11: the label is empty").waitFor();
    await button(page, "Continue without it").click();
    await panel.getByText("96 rows to train on, and 24 held out").waitFor();
    await button(page, RUN).click({ trial: true });
    await looksRight(page, "recipe-plan");
    const ordered = await draftTaskOf(page);
    // So few rows may be trained before the backup is whole, so the command waits at its end.
    await setTaskFields(page, { command: `${ordered.command} && ${HOLD}` });

    writeFileSync(csv, "Subject;Team\nA later edit;Nobody\n");
    await runDraft(page);
    await page.getByRole("heading", { name: /^Installing|^Running for/ }).waitFor();
    // The second provider can get the rows only from the browser's stored copy.
    await page.reload();
    await button(page, "Move").click();
    await button(page, "Show the price").click();
    await button(page, PAY).click();
    await page
      .getByText(/The run has moved from/)
      .first()
      .waitFor();
    await page.evaluate(WATCH_ALARMS);
    await untilRunning(page);
    // The recipe commits a few small files before its first checkpoint.
    await untilBackedUp(page, MODEL_BYTES);
    t.diagnostic(`the backup has ${Math.round((await backedUpBytes(page)) / 2 ** 20)} MiB`);
    await page.getByText(/the newest copy is on this machine, from step/).waitFor();
    await looksRight(page, "recipe-running");
    await user.release(page.url().slice(-66));
    assert.equal(await endOfRun(page), "Succeeded");
    await until("the backup is deleted", async () => (await backedUpBytes(page)) === 0);

    const model = page.getByRole("region", { name: "Model" });
    await model.getByText("86 rows trained on, 24 held out, 0 truncated, 1 skipped").waitFor();
    const scores = await model
      .getByRole("figure", { name: "Accuracy" })
      .getByRole("definition")
      .allInnerTexts();
    t.diagnostic(`accuracy of the majority label, before, the linear head and after: ${scores.join(", ")}`);
    const [majority = 100, before = 100, head = 0, tuned = 0] = scores.map(Number.parseFloat);
    assert.ok(Math.min(head, tuned) > Math.max(majority, before) + 20);
    const choice = await model
      .getByText(/a linear head on the frozen model.* scored best on 10 validation rows/)
      .innerText();
    const deliveredStep = /checkpoint of step (\d+)/.exec(choice)?.[1] ?? 0;
    const curve = model.getByRole("slider", { name: "Validation accuracy, by step" });
    assert.match(
      (await curve.getAttribute("aria-valuetext")) ?? "",
      new RegExp(` at step ${deliveredStep}$`),
    );
    assert.match(await model.innerText(), /The model improved.*pipeline\("text-classification"/s);
    const sample = await model
      .getByRole("table", { name: "Sample answers" })
      .getByRole("cell")
      .first()
      .innerText();
    await page.getByText(/ in total, at/).waitFor();
    await looksRight(page, "recipe-result");
    const result = readFileSync(await download(page, /^Download the result/));
    assert.deepEqual(
      ["output/model/model.safetensors", "output/model/README.md", sample].map((text) =>
        result.includes(text),
      ),
      [true, true, false],
    );

    const tuneUrl = page.url();
    const labelled = { "I was charged twice this month": "Billing", "My parcel has not arrived": "Delivery" };
    assert.deepEqual(await labelNewFile(page, labelled), Object.values(labelled));
    // The only warning is about the formulas that this file has on purpose.
    assert.deepEqual(await page.evaluate("[...alarms]"), [
      "In the CSV file, an apostrophe keeps 2 cells from becoming a formula. The JSONL file has the exact values.",
    ]);

    await page.goto(tuneUrl);
    await button(page, "Run again").click();
    await panel.getByText("This run reuses the checked rows of tickets.csv").waitFor();
    await button(page, RUN).click({ trial: true });
    assert.deepEqual((await draftTaskOf(page)).env, ordered.env);
  }));

it("says that a model did not improve, shows a provider's files as text, stores no sample, and offers an export", () =>
  visit(async (page) => {
    const markup = "<img src=x> [link](/account)";
    const report = {
      version: 1,
      kind: "chat",
      verdict: "not-improved",
      scores: { before: { loss: 2.1, perplexity: 8.17 }, after: { loss: 2.5, perplexity: null } },
      rows: { trained: 1200, heldOut: 130, truncated: 7, skipped: 0 },
    };
    const samples = [
      { input: "confidential", expected: "Two\nlines", before: markup, after: "long".repeat(60) },
    ];
    await orderRun(page, url, {
      env: { MODEL: "acme/base", MODEL_REVISION: "a".repeat(40) },
      script: [
        "mkdir /output/model",
        `echo '${JSON.stringify(report)}' > /output/report.json`,
        `echo '${markup}' > /output/model/README.md`,
        `printf %s '${JSON.stringify(samples)}' | sed s/confid/CONFID/ > ~/samples.json`,
      ].join("\n"),
    });
    const model = page.getByRole("region", { name: "Model" });
    await model.getByText("CONFIDential").waitFor();
    await model.getByText("Model card").click();
    assert.match(await model.innerText(), /did not improve.*7 truncated.*2\.100.*2\.500.*diverged/s);
    assert.equal(await model.getByText(markup).count(), 2);
    assert.equal(await model.locator("img, a").count(), 0);
    assert.ok(!(await storedText(page)).includes("CONFIDential"));
    await looksRight(page, "recipe-not-improved");
    const address = page.url();
    await page.getByRole("link", { name: "See the bill" }).click();
    await page.getByText("Signed result recorded").waitFor();

    await page.goto(address);
    await button(page, "Export the model").click();
    await field(page, "Format").selectOption("q4_k_m");
    await button(page, "Show the price").click({ trial: true });
    await looksRight(page, "export-dialog");
    await button(page, "Change the settings").click();
    await page.waitForURL(`${url}/submit`);
    await until("the export's task", async () => (await draftTaskOf(page)).name === "small-export");
    const { after, env } = await draftTaskOf(page);
    assert.deepEqual([after, env.QUANTIZATION], [address.slice(-66), "q4_k_m"]);
  }));

it("lets the user choose a new file's encoding, column, sheet and header, and offers more training", () =>
  visit(async (page) => {
    // The run has what a training leaves on a Windows-1252 file without a header, except for the model.
    const written = new Map<string, unknown>();
    const options: DataOptions = {
      encoding: "windows-1252",
      append: (path, text) => void written.set(path, text),
    };
    await checkData({ name: "old.csv", content: new Blob([latin1(ticketLines(30))]) }, options);
    const config = {
      architectures: ["BertForSequenceClassification"],
      id2label: ["Billing", "Repair", "Shipping"],
    };
    const rows = { trained: 24, heldOut: 6, truncated: 0, skipped: 0 };
    const report = {
      version: 1,
      kind: "labelled-text",
      verdict: "improved",
      scores: { after: { accuracy: 1 } },
      rows,
    };
    await orderRun(page, url, {
      env: { MODEL: "acme/base" },
      script: [
        "mkdir /output/model && cd /output/model && touch README.md tokenizer.json",
        "head -c 4000000 /dev/urandom > model.safetensors",
        `echo '${JSON.stringify(config)}' > config.json`,
        `echo '${JSON.stringify(report)}' > /output/report.json`,
        `echo '${written.get("data/dataset.json")}' > ~/dataset.json`,
      ].join("\n"),
    });
    await button(page, "Label a new file").click();
    const dialog = page.getByRole("dialog", { name: "Label a new file" });
    const showsFirst = async (text: string): Promise<void> => {
      await dialog.locator("pre").getByText(text, { exact: true }).waitFor();
      await button(dialog, "Show the price").click({ trial: true });
    };
    const asks = async (question: RegExp): Promise<void> => {
      await dialog.getByRole("alert").filter({ hasText: question }).waitFor();
      assert.ok(await button(dialog, "Show the price").isDisabled());
      assert.doesNotMatch(await dialog.innerText(), /--[a-z]|DATA_INVALID/);
    };

    await addData(page, "ansi.csv", latin1("id,text\nT-1,The café is closed\nT-2,My fan is late\n"));
    await asks(/Line 2 is not text/);
    await field(page, "Encoding").selectOption("windows-1252");
    await showsFirst("The café is closed");
    await field(page, "Encoding").selectOption("windows-1251");
    await showsFirst("The cafй is closed");
    await field(page, "Encoding").selectOption("utf-8");
    await asks(/Line 2 is not text/);

    await addData(page, "unicode.csv", "id,Request\nT-1,The café is open\nT-2,My fan is late\n");
    await asks(/unclear which column has the model's input/);
    await field(page, "Input column").selectOption({ label: "Request: The café is open, My fan is late" });
    await showsFirst("The café is open");
    await field(page, "Input column").selectOption("id");
    await showsFirst("T-1");

    await addData(page, "months.xlsx", await monthsWorkbook());
    await asks(/unclear which sheet/);
    await looksRight(page, "predict-sheet");
    await field(page, "Sheet").selectOption("June");
    await showsFirst("My parcel of June is late");
    await field(page, "Sheet").selectOption("May");
    await showsFirst("My parcel of May is late");

    const texts = [
      "I was charged twice for the oven",
      "It is loud; it is getting worse",
      "",
      "Where is my parcel?",
    ];
    await addData(page, "one.csv", ["Customer message", ...texts].join("\n"));
    await asks(/whether row 1 is a header/);
    await button(dialog, "It is a header").click();
    await showsFirst("I was charged twice for the oven");
    await dialog.getByText("has 4 rows").waitFor();

    await addData(page, "ragged.csv", "id,text\n1,Late\n2,Late, again\n3,Lost\n4,Broken\n5,Loud\n");
    await asks(/1 row cannot be read/);
    await looksRight(page, "predict-bad-rows");
    await button(dialog, "Leave such rows without a prediction").click();
    await showsFirst("Late");

    const id = page.url().slice(-66);
    await button(dialog, "Close").click();
    await button(page, "Train it on more data").click();
    await page.getByText("The training continues the model of small").waitFor();
    await addData(page, "more.csv", ticketLines(60).replaceAll("Billing", "billing"));
    await button(page, "Make them one label").click();
    await page.reload();
    await button(page, RUN).click({ trial: true });
    await looksRight(page, "recipe-continued");
    assert.partialDeepStrictEqual((await draftTaskOf(page)).inputs, [
      { from: `run://${id}/model`, to: "start-model" },
    ]);
  }));

it("says that packages are being installed while a setup prints nothing", () =>
  visit(async (page) => {
    await orderRun(page, url, { setup: "sleep 1800" });
    await page.getByRole("heading", { name: "Installing packages" }).waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /Running for|No output yet|Goodput/);
    assert.equal(await stopRun(page), "Stopped");
  }));

it("resumes from an earlier page's backup, too large for its memory, when the provider is lost", () =>
  visit(async (page) => {
    const bytes = MAX_COPY_BYTES + 2 ** 20;
    const script = `if [ -e $CHECKPOINT_DIR/step ]; then echo "found $(cat $CHECKPOINT_DIR/step /output/rows), $(wc -c < $CHECKPOINT_DIR/weights) bytes"; exit; fi
head -c ${bytes} /dev/urandom > $CHECKPOINT_DIR/weights
printf 'step 7, ' > $CHECKPOINT_DIR/step; printf forty-two > /output/rows; dekuper-commit; sleep 1800`;
    await orderRun(page, url, { script, resources: { memory: "1Gi", storage: "1Gi" } });
    const provider = /at (provider\d)/.exec(
      await page
        .getByText(/ at provider\d/)
        .first()
        .innerText(),
    )?.[1];
    await untilBackedUp(page, bytes);
    await page.getByText(/the newest copy is on this machine/).waitFor();
    const address = page.url();
    await page.goto("about:blank");
    await loseProvider(
      market,
      market.record.providers.find(({ name }) => name === provider) ?? assert.fail(),
    );
    await page.goto(address);
    await logs(page, `found step 7, forty-two, ${bytes} bytes`);
  }));
