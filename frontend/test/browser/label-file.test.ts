/** The form that labels a file, in Chromium and without a market. The pod's script gets its upload, with a stand-in for the model. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, it } from "node:test";
import { build } from "esbuild";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { file } from "../../../packages/tune/test/dataset/checked.ts";
import { formattedWorkbookOf } from "../../../packages/tune/test/dataset/tables.ts";
import { predictIn, tunedOn } from "../../../packages/tune/test/recipes/tuned-runs.ts";
import { launchHeadlessShell, looksRight, newProfile, type Page } from "../browser.ts";
import { latin1, ticketLines } from "../data-files.ts";
import { addData, explained } from "../data-panel.ts";
import { button, field } from "../task-path.ts";

const here = import.meta.dirname;
const tuned = await tunedOn(file("old.csv", latin1(`Message,label\n${ticketLines(30)}`)), {
  encoding: "windows-1252",
});
const { outputFiles } = await build({
  entryPoints: [join(here, "label-page.tsx")],
  bundle: true,
  write: false,
  outdir: "/",
  format: "esm",
  jsx: "automatic",
  define: { "process.env": "{}", tuned: JSON.stringify(tuned) },
  loader: { ".woff2": "dataurl" },
  plugins: [
    {
      name: "no market",
      setup: (bundler) =>
        bundler.onResolve({ filter: /follow-up-order\.tsx$/ }, () => ({
          path: join(here, "label-order.tsx"),
        })),
    },
  ],
});
const HTML = `<!doctype html><html lang="en"><title>Label</title><link rel="stylesheet" href="/label-page.css">
<main></main><script type="module" src="/label-page.js"></script></html>`;
const server = createServer(({ url = "" }, response) => {
  const bundle = outputFiles.find(({ path }) => path === url);
  const type = bundle === undefined ? "html" : url.endsWith("js") ? "javascript" : "css";
  response.setHeader("content-type", `text/${type}; charset=utf-8`).end(bundle?.text ?? HTML);
}).listen(0, "127.0.0.1");
await once(server, "listening");
const browser = await launchHeadlessShell();
after(async () => {
  await browser.close();
  server.close();
});

const inForm = (steps: (page: Page) => Promise<void>) => async () => {
  await using profile = await newProfile(browser);
  const page = await profile.newPage();
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await explained(page, () => steps(page))();
};

async function asks(page: Page, question: RegExp): Promise<void> {
  await page.getByRole("alert").filter({ hasText: question }).waitFor();
  assert.ok(await button(page, "Upload").isDisabled());
  assert.doesNotMatch(await page.locator("main").innerText(), /--[a-z]|DATA_INVALID/);
}

/** Returns the lines of the labelled file, each up to its prediction. */
async function labelled(page: Page): Promise<string[]> {
  await button(page, "Upload").click();
  const uploaded = await (await page.waitForFunction("globalThis.uploaded")).jsonValue();
  const { csv } = predictIn(scratchFolder(uploaded as Record<string, string>));
  return csv
    .trim()
    .split("\r\n")
    .map((line) => line.replace(/(?<=prediction|Billing).*/, ""));
}

for (const [encoding, bytes, word] of [
  ["macintosh", "M\x9fller", "Müller"],
  ["windows-1251", "\xc8\xe2\xe0\xed", "Иван"],
] as const)
  it(
    `asks for the encoding of a file in ${encoding}, although the training's file had another`,
    inForm(async (page) => {
      await addData(page, "new.csv", latin1(`Message;Customer\r\nIt is broken;${bytes}\r\n`));
      await asks(page, /is not text in the encoding UTF-8/);
      await looksRight(page, "predict-encoding");
      assert.match(await page.locator(`option[value=${encoding}]`).innerText(), new RegExp(`: ${word}$`));
      await field(page, "Encoding").selectOption(encoding);
      assert.deepEqual(await labelled(page), ["Message;Customer;prediction", `It is broken;${word};Billing`]);
    }),
  );

it(
  "returns a workbook's amounts with their currencies",
  inForm(async (page) => {
    const book = await formattedWorkbookOf([
      ["Message", "Price"],
      ["I paid twice", { value: 12.5, format: '#,##0.00 "€"' }],
      ["It is late", { value: 13.5, format: '"$"#,##0.00' }],
    ]);
    await addData(page, "new.xlsx", Buffer.from(book));
    assert.deepEqual((await labelled(page)).slice(1), [
      "I paid twice,12.50 €,Billing",
      "It is late,$13.50,Billing",
    ]);
  }),
);

it(
  "names a row as a spreadsheet numbers it, below cells of several lines",
  inForm(async (page) => {
    await addData(page, "new.csv", `No,Message\n${'1,"Hello,\n\nit is late\n\nRegards"\n'.repeat(4)}5,\n`);
    await page.getByText("row 6: the text is empty").waitFor();
  }),
);

for (const [answer, first] of [
  ["It needs a prediction", "Broken,Billing"],
  ["It is a header", "Broken,prediction"],
] as const)
  it(
    `asks about a short first row, and takes the answer "${answer}"`,
    inForm(async (page) => {
      await addData(page, "new.csv", "Broken\r\nWhere is my parcel\r\nI paid twice\r\n");
      await asks(page, /whether row 1 is a header: "Broken"/);
      await looksRight(page, "predict-header");
      await button(page, answer).click();
      assert.deepEqual(await labelled(page), [first, "Where is my parcel,Billing", "I paid twice,Billing"]);
    }),
  );
