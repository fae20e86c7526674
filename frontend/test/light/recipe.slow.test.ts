/** The app trains a real pretrained model, with the real package index and Hub. `npm run pictures:readme` saves the result for the README. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, it } from "node:test";
import { privateHostsOf } from "../../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../../packages/client/src/node/package-index.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { TestMarket } from "../../../test/kit/market.ts";
import { launchBrowser, looksRight, newProfile, type Page, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { dataPanelOf, draftTaskOf, explained } from "../data-panel.ts";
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
} from "../task-path.ts";

const picture = process.env.DEKUPER_README_PICTURE;
const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = stack.use(
  await TestMarket.open({
    mode: "light",
    providers: 2,
    images: ["torch", "busybox"],
    hosts: await privateHostsOf(["huggingface.co", ...((await indexHostsOf(process.env)) ?? [])]),
  }),
);
const { network } = market.record;
const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
const browser = stack.use(await launchBrowser());

async function visit(steps: (page: Page) => Promise<void>): Promise<void> {
  await using profile = await newProfile(browser, {
    ...signedIn(url, network, (await market.account()).privateKey),
    deviceScaleFactor: picture ? 1.5 : 1,
  });
  const errors: string[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error().message));
  // Only the provider needs to reach the Hub.
  await profile.route("https://huggingface.co/**", (route) => route.abort());
  const page = await profile.newPage();
  await explained(page, () => steps(page))();
  assert.deepEqual(errors, []);
}

it("a spreadsheet's CSV becomes a classifier that beats the majority label, without typed code", (t) =>
  visit(async (page) => {
    const csv = join(scratchFolder(), "tickets.csv");
    writeFileSync(csv, readFileSync(new URL("tickets.csv", import.meta.url)));
    const panel = dataPanelOf(page);
    await page.goto(`${url}/submit?start=data`);
    if (picture) await button(page, "Move to the balance").click();
    await dropFolder(page, csv, "Drop your data here");
    await field(page, "Text column").selectOption("Subject");
    await field(page, "Label column").selectOption("Team");
    await panel.getByText("line 11: the label is empty").waitFor();
    await button(page, "Continue without it").click();
    await panel.getByText("96 rows to train on, and 24 held out").waitFor();
    await button(page, RUN).click({ trial: true });
    await looksRight(page, "recipe-plan");
    const ordered = await draftTaskOf(page);

    writeFileSync(csv, "Subject;Team\nA later edit;Nobody\n");
    await runDraft(page);
    await page.getByRole("heading", { name: /^Installing|^Running for/ }).waitFor();
    if (!picture) {
      // The second provider can get the rows only from the browser's stored copy.
      await page.reload();
      await button(page, "Move").click();
      await button(page, "Show the price").click();
      await button(page, PAY).click();
      await page
        .getByText(/The run has moved from/)
        .first()
        .waitFor();
    }
    assert.equal(await endOfRun(page), "Done");

    const model = page.getByRole("region", { name: "Model" });
    await model.getByText("86 rows trained on, 24 held out, 0 truncated, 1 skipped").waitFor();
    const scores = await model
      .getByRole("figure", { name: "Accuracy" })
      .getByRole("definition")
      .allInnerTexts();
    t.diagnostic(`accuracy of the majority label, before, the linear head and after: ${scores.join(", ")}`);
    const [majority = 100, before = 100, head = 0, tuned = 0] = scores.map(Number.parseFloat);
    assert.ok(Math.min(head, tuned) > Math.max(majority, before) + 20);
    await model.getByText(/a linear head on the frozen model.* scored best on 10 validation rows/).waitFor();
    await model.getByRole("slider", { name: "Validation accuracy, by step" }).waitFor({ state: "attached" });
    assert.match(await model.innerText(), /The model improved.*pipeline\("text-classification"/s);
    const sample = await model
      .getByRole("table", { name: "Sample answers" })
      .getByRole("cell")
      .first()
      .innerText();
    await page.getByText(/ in total, at/).waitFor();
    await looksRight(page, "recipe-result", { isThorough: true });
    if (picture) {
      const { y = 0, height = 0 } = (await button(page, /^Show all/).boundingBox()) ?? {};
      await page.setViewportSize({ width: 1200, height: Math.round(y + height + 18) });
      await page.screenshot({ path: picture });
    }
    const result = readFileSync(await download(page, /^Download the result/));
    assert.deepEqual(
      ["output/model/model.safetensors", "output/model/README.md", sample].map((text) =>
        result.includes(text),
      ),
      [true, true, false],
    );

    await button(page, "Run again").click();
    await panel.getByText("This run reuses the checked rows of tickets.csv").waitFor();
    await button(page, RUN).click({ trial: true });
    assert.deepEqual((await draftTaskOf(page)).env, ordered.env);
  }));

it("says that a model did not improve, shows a provider's files as text, and stores no sample", () =>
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
    await page.getByRole("link", { name: "See the bill" }).click();
    await page.getByText("Signed result recorded").waitFor();
  }));

it("says that packages are being installed while a setup prints nothing", () =>
  visit(async (page) => {
    await orderRun(page, url, { setup: "sleep 1800" });
    await page.getByRole("heading", { name: "Installing packages" }).waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /Running for|No output yet|Goodput/);
    assert.equal(await stopRun(page), "Stopped");
  }));
