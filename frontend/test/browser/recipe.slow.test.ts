/** The data panel of New run, up to the price. Hugging Face is imitated. */
import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, it } from "node:test";
import { chromium } from "playwright-core";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { sized } from "../../../test/kit/sizes.ts";
import { until } from "../../../test/kit/until.ts";
import { CHROMIUM } from "../../../test/lib/needs.ts";
import { CHROMIUM_FLAGS, chromiumEnvironment, type Locator, looksRight, type Page } from "../browser.ts";
import { summaryWorkbook, ticketLines } from "../data-files.ts";
import { addData, dataPanelOf, draftTaskOf, explained, serveHub } from "../data-panel.ts";
import { chooseStart } from "../form-page.ts";
import { type GpuMarket, startGpuMarket } from "../gpu-market.ts";
import { button, dropFolder, field, RUN } from "../task-path.ts";

let market: GpuMarket;
before(async () => {
  market = await startGpuMarket(["North"]);
});
after(() => market?.stop());

function hub(url: string): Response {
  if (url.includes("absent")) return new Response("", { status: 401 });
  const files = ["config.json", "model.safetensors", "tokenizer.json", "preprocessor_config.json"];
  return Response.json({
    sha: "a".repeat(40),
    config: { architectures: ["LlamaForCausalLM"] },
    safetensors: { total: 1e9 * Number(/-(\d+)B/.exec(url)?.[1] ?? 0.1) },
    siblings: files.map((rfilename) => ({ rfilename })),
  });
}

const inPanel = (steps: (page: Page, panel: Locator) => Promise<void>) => async () => {
  const page = await market.visit("data");
  await using context = page.context();
  await serveHub(context, hub);
  await page.getByText("Drop your data here").waitFor();
  await explained(page, () => steps(page, dataPanelOf(page)))();
};

const lines = (count: number, line: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => `${line(at)}\n`).join("");
const untilPriced = (page: Page): Promise<void> => button(page, RUN).click({ trial: true });

const endOfStoredRows = (page: Page): Promise<string | undefined> =>
  page.evaluate(`(async () => {
    const answer = (request) => new Promise((done) => (request.onsuccess = () => done(request.result)));
    const database = await answer(indexedDB.open("dekuper"));
    const stored = await answer(database.transaction("drafts").objectStore("drafts").getAll());
    return stored.flat().find(({ path }) => path === "data/train.jsonl")?.blob.slice(-600).text();
  })()`);

async function assertBlocked(page: Page): Promise<void> {
  assert.equal(await page.getByRole("button", { name: /^Run/, disabled: false }).count(), 0);
  assert.doesNotMatch(await page.locator("main").innerText(), /--[a-z]|DATA_INVALID|USAGE/);
}

it(
  "sizes the GPU for a chat model, checks its settings, and shows the code",
  inPanel(async (page, panel) => {
    const turns = (at: number) => [
      { from: "human", value: `Where is order ${at}?` },
      { from: "gpt", value: "It is on its way." },
    ];
    await addData(
      page,
      "Support.jsonl",
      lines(500, (at) => JSON.stringify({ conversations: turns(at) })),
    );
    await panel.getByText("450 rows to train on, and 50 held out").waitFor();
    await untilPriced(page);
    const first = await draftTaskOf(page);
    assert.deepEqual([first.name, first.env.RECIPE], ["support", "chat"]);

    await field(page, "Base model").fill("org/absent");
    await button(page, "Use the default model").waitFor();
    await assertBlocked(page);
    await field(page, "Base model").fill("org/large-14B");
    await panel.getByText("Training settings").click();
    await field(page, "Number of epochs").fill("1.5");
    await panel.getByText("must be a whole number").waitFor();
    await assertBlocked(page);
    await field(page, "Number of epochs").fill("2");
    await untilPriced(page);
    const { env, resources } = await draftTaskOf(page);
    const gigabytes = (gpu: string): number => Number(/^1x (\d+)GB\+$/.exec(gpu)?.[1]);
    assert.deepEqual([env.MODEL, env.EPOCHS], ["org/large-14B", "2"]);
    assert.ok(gigabytes(resources.gpu) > gigabytes(first.resources.gpu) + 20);
    await looksRight(page, "recipe-chat");

    await field(page, "Base model").fill("");
    await field(page, "GPU").selectOption("none");
    await panel.getByText("The default is small").waitFor();
    await until("a task for a CPU", async () => (await draftTaskOf(page)).env.MODEL.includes("SmolLM2"));
    await button(page, "Show the code").click();
    await page.getByText("train.py", { exact: true }).first().waitFor();
    await untilPriced(page);
  }),
);

it(
  "asks for a table's encoding and columns, names bad rows, and remembers the answers",
  inPanel(async (page, panel) => {
    const rows = lines(
      30,
      (at) => `<b>Café</b> ${at};${["007", "=1+1"][at % 2]};${["NA", "EU", "1.10"][at % 3]}`,
    );
    await addData(
      page,
      "export.csv",
      Buffer.from(`Betreff;Team;Region\n${rows}short\nno team;;EU\n`, "latin1"),
    );
    await panel.getByText("Line 2 is not text").waitFor();
    await assertBlocked(page);
    await field(page, "Encoding").selectOption("windows-1252");
    await field(page, "Text column").selectOption("Betreff");
    await field(page, "Label column").selectOption("Team");
    await panel.getByText(/row 32: it has 1 cell.*row 33: the label is empty/s).waitFor();
    assert.deepEqual((await panel.getByRole("cell").allInnerTexts()).slice(0, 4), [
      "<b>Café</b> 0",
      "007",
      "<b>Café</b> 1",
      "=1+1",
    ]);
    await assertBlocked(page);
    await looksRight(page, "recipe-bad-rows");
    await button(page, "Continue without them").click();
    await untilPriced(page);
    const task = await draftTaskOf(page);

    await page.reload();
    await panel.getByText("Skipping 2 rows").waitFor();
    await untilPriced(page);
    assert.deepEqual(await draftTaskOf(page), task);

    await field(page, "Label column").selectOption("Region");
    await button(page, "Continue without it").click();
    await untilPriced(page);
    assert.notEqual((await draftTaskOf(page)).env.DATA_VERSION, task.env.DATA_VERSION);

    await addData(page, "book.xlsx", "PK\x03\x04");
    await panel.getByText("The workbook is cut off or damaged").waitFor();
    await assertBlocked(page);
  }),
);

it(
  "reads Parquet and XLSX, shows a whole example, and asks about a column of text",
  inPanel(async (page, panel) => {
    const example = panel.getByRole("figure", { name: "Example" });
    for (const name of ["snappy.parquet", "zstd.parquet", "shared.xlsx"]) {
      const url = new URL(`../../../packages/tune/test/dataset/files/${name}`, import.meta.url);
      await addData(page, name, readFileSync(url));
      await panel.getByRole("heading", { name }).waitFor();
      await example.getByText("Grüße <b>&</b>").waitFor();
      await untilPriced(page);
    }
    const quiz = (at: number) => ({
      question: `Quiz ${at}`,
      options: { A: "odd", B: `even ${at}` },
      answer: "AB"[at % 2],
    });
    await addData(page, "quiz.json", JSON.stringify(Array.from({ length: 20 }, (_, at) => quiz(at))));
    await panel.getByText("has the options that each answer").waitFor();
    await assertBlocked(page);
    await looksRight(page, "recipe-question");
    await button(page, "Show it to the model").click();
    await example.getByText("B: even 0").waitFor();
    assert.equal(await field(page, "Prompt template").inputValue(), "{question}\\n{options}");
    await untilPriced(page);
  }),
);

it(
  "names a web page, asks for a workbook's sheet, and reads odd columns as their owner sees them",
  inPanel(async (page, panel) => {
    const paragraphs = lines(40, (at) => `<p>Please sign in, or ask for help ${at}</p>`);
    for (const name of ["page.csv", "report.xls"]) {
      await addData(page, name, `<!DOCTYPE html>\n<html>\n<body>\n${paragraphs}</body>\n</html>\n`);
      await panel.getByRole("heading", { name }).waitFor();
      await panel.getByText("is a web page").waitFor();
      await assertBlocked(page);
    }

    await addData(page, "summary.xlsx", await summaryWorkbook());
    await panel.getByText("It is unclear which sheet to read").waitFor();
    await assertBlocked(page);
    await looksRight(page, "recipe-sheet");
    await field(page, "Sheet").selectOption({ label: "Tickets: Request, Team" });
    await field(page, "Text column").selectOption("Request");
    await field(page, "Label column").selectOption("Team");
    await untilPriced(page);
    await field(page, "Sheet").selectOption("Summary");
    await field(page, "Text column").getByText("Month").waitFor({ state: "attached" });
    await assertBlocked(page);

    const noted = ticketLines(30).replaceAll("\n", ",\n").replace(",\n", ",check this\n");
    await addData(page, "notes.csv", `text,label,\n${noted}`);
    await panel.getByText(/24 rows to train on.*does not see "3"/).waitFor();

    await addData(
      page,
      "unlabelled.csv",
      `text,Team\n${lines(30, (at) => `Order ${at} is loud${at ? "" : "; very"},`)}`,
    );
    await panel.getByRole("heading", { name: "unlabelled.csv" }).waitFor();
    await panel.getByText(/nothing in "Team"/).waitFor();
    await field(page, "Text column").selectOption("text");
    await field(page, "Label column").selectOption("Team");
    await panel.getByText(/30 rows cannot be used.*the label is empty/s).waitFor();
    await assertBlocked(page);
  }),
);

it(
  "asks about spreadsheet errors, doubtful labels and long texts, and takes either answer",
  inPanel(async (page, panel) => {
    const labels = panel.getByRole("list", { name: "Labels" }).getByRole("listitem");
    const add = (name: string, more: string) => addData(page, name, `text,label\n${ticketLines(30)}${more}`);
    await add(
      "errors.csv",
      lines(6, (at) => `Lookup ${at} has failed,#N/A`),
    );
    await panel.getByText('the label is the spreadsheet error "#N/A"').waitFor();
    await assertBlocked(page);
    await button(page, "Continue without them").click();
    await untilPriced(page);
    assert.equal(await labels.count(), 3);

    await add("lines.csv", `${'"Hello,\n\nit is late",Repair\n'.repeat(4)}No label,\n`);
    await panel.getByText("row 36: the label is empty").waitFor();

    await add(
      "null.csv",
      lines(6, (at) => `Nobody has read letter ${at},NULL`),
    );
    await button(page, "Keep it as a label").waitFor();
    await assertBlocked(page);
    await button(page, "Leave those rows out").click();
    await untilPriced(page);
    assert.equal(await labels.count(), 3);

    await addData(page, "texts.csv", `text\n${lines(30, (at) => `Order ${at} is late`)}`);
    await panel.getByText("has no labels or answers").waitFor();
    await assertBlocked(page);
    await button(page, "Train a language model").click();
    await untilPriced(page);

    await add("conflict.csv", ticketLines(12).replace(/,\w+$/gm, ",Sales"));
    await button(page, "Train on these labels anyway").waitFor();
    await assertBlocked(page);
    await looksRight(page, "recipe-conflict");
    await button(page, "Train on these labels anyway").click();
    await untilPriced(page);
    await page.reload();
    await untilPriced(page);

    await add(
      "case.csv",
      lines(10, (at) => `Invoice ${at} is wrong,billing`),
    );
    await button(page, "Keep them apart").waitFor();
    await assertBlocked(page);
    await button(page, "Make them one label").click();
    await untilPriced(page);
    assert.deepEqual(await labels.allTextContents(), ["Billing 20", "Repair 10", "Shipping 10"]);

    const long = `text,label\n${ticketLines(30).replaceAll("My", "So it goes on. ".repeat(250))}`;
    const lengthLimit = async (): Promise<number> => {
      await untilPriced(page);
      return Number((await draftTaskOf(page)).env.MAX_LENGTH);
    };
    for (const [answer, limit] of [
      ["Cut them off", 512],
      ["Use a model that reads more", 2_048],
    ] as const) {
      await addData(page, `long-${limit}.csv`, long);
      await panel.getByRole("heading", { name: `long-${limit}.csv` }).waitFor();
      assert.equal(await lengthLimit(), 2_048, "the default model for a GPU reads all of it");
      await button(page, /^Fastest, English/).click();
      await panel.getByRole("figure", { name: "Example" }).getByText("cut off").waitFor();
      await assertBlocked(page);
      if (limit === 512) await looksRight(page, "recipe-long");
      await button(page, answer).click();
      assert.equal(await lengthLimit(), limit);
    }
  }),
);

it(
  "takes the labels of a dropped folder of images, and names a damaged file",
  inPanel(async (page, panel) => {
    const folder = join(scratchFolder(), "photos");
    // A project's upload would exclude the second folder.
    for (const [hue, label] of ["red", "venv"].entries()) {
      mkdirSync(join(folder, label), { recursive: true });
      for (let at = 0; at < 10; at++) {
        const url = await page.evaluate<string>(`{
        const pen = document.createElement("canvas").getContext("2d");
        pen.fillStyle = "hsl(${200 * hue + 3 * at} 70% 50%)";
        pen.fillRect(0, 0, 300, 150);
        pen.canvas.toDataURL("image/jpeg");
      }`);
        writeFileSync(join(folder, label, `${at}.jpg`), url.split(",")[1] ?? "", "base64");
      }
    }
    writeFileSync(join(folder, "red/notes.png"), "not an image");
    await dropFolder(page, folder, "Drop your data here");
    await panel.getByText("red/notes.png: it is damaged").waitFor();
    await button(page, "Continue without it").click();
    await untilPriced(page);
    const labels = panel.getByRole("list", { name: "Labels" }).getByRole("listitem");
    assert.deepEqual(await labels.allTextContents(), ["red 10", "venv 10"]);
    assert.equal((await draftTaskOf(page)).env.RECIPE, "image-classifier");
    await until("a thumbnail", () => page.evaluate('document.querySelector("td img").naturalWidth === 300'));
    await looksRight(page, "recipe-images");
  }),
);

it("checks a large file in a worker with a small heap, onto the disk, which a later visit clears", async (t) => {
  const megabytes = sized(20, 1_000);
  const file = join(scratchFolder({ "large.csv": "text,label\n" }), "large.csv");
  for (let part = 0; part < megabytes; part++)
    appendFileSync(
      file,
      lines(2_000, (at) => `${`${part} ${at}`.padEnd(497, " word")},${at % 3}`),
    );
  // Other profiles hold their file system in memory.
  await using context = await chromium.launchPersistentContext(scratchFolder(), {
    executablePath: CHROMIUM,
    args: [...CHROMIUM_FLAGS, "--js-flags=--max-old-space-size=200"],
    env: chromiumEnvironment(),
    reducedMotion: "reduce",
  });
  context.setDefaultTimeout(sized(120_000, 600_000));
  await serveHub(context, hub);
  const page = await context.newPage();
  const folders = () =>
    page.evaluate<string[]>("navigator.storage.getDirectory().then((root) => Array.fromAsync(root.keys()))");
  await explained(page, async () => {
    await page.goto(`${market.url}/submit?start=data`);
    await page.getByText("Drop your data here").waitFor();
    await page.evaluate(`pauses = [0], new PerformanceObserver((list) =>
      pauses.push(...list.getEntries().map((task) => task.duration))).observe({ type: "longtask" })`);
    const began = Date.now();
    await Promise.all([page.waitForEvent("worker"), dropFolder(page, file, "Drop your data here")]);
    await page.getByText(`${(2_000 * megabytes - 1_000).toLocaleString("en")} rows to train on`).waitFor();
    await untilPriced(page);
    t.diagnostic(
      `priced after ${Date.now() - began} ms; longest pause ${await page.evaluate("Math.max(...pauses)")} ms`,
    );
    assert.equal((await folders()).length, 1);
    await button(page, "Show the code").click();
    const lastRow = await until("a stored copy", () => endOfStoredRows(page));
    await chooseStart(page, "Your data");

    await addData(
      page,
      "small.txt",
      lines(20, (at) => `Line ${at}`),
    );
    await page.getByText("16 rows to train on").waitFor();
    await until("no folder of rows", async () => {
      await page.reload();
      await untilPriced(page);
      return (await folders()).length === 0;
    });
    assert.equal(await endOfStoredRows(page), lastRow, "a stored copy outlives the folder");
  })();
});
