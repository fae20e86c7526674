import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFile, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { it } from "node:test";
import { makeZip } from "client-zip";
import { parseUnits } from "viem";
import { zipEntries } from "../../../packages/client/src/data/receipt/zip.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { recomputeBill } from "../explorer-pages.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, download, dropFolder, orderRun } from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";

it("a result from the app is verified by a visitor, after its provider has gone", async (t) => {
  await using running = new AsyncDisposableStack();
  const market = running.adopt(await startLocalMarket(), (one) => one.stop());
  const { url } = running.adopt(await serveDapp(market.network), (one) => one.stop());
  const browser = running.use(await launchHeadlessShell());
  const result = join(scratchFolder(), "result");
  const model = join(result, "output/model.pt");

  await t.test("the payer is told that the signature was checked, and downloads the receipt", async (t) => {
    const node = await startSimulatedNode(market);
    t.after(() => node.stop());
    await using context = await newProfile(browser);
    await injectWallet(context, {
      network: market.network,
      key: await market.newAccount(1_000_000_000n),
      batches: true,
    });
    const page = await context.newPage();
    await orderRun(page, url, {
      script: "echo weights > /output/model.pt; echo x > '/output/<b>x'",
      wallet: "Browser wallet",
    });
    await page.getByText(/Signature checked.*recorded on the chain.*verify its files/).waitFor();
    await looksRight(page, "signature-checked");
    await copyFile(await download(page, /^Download the result/), `${result}.zip`);
    execFileSync("python3", ["-m", "zipfile", "-e", `${result}.zip`, result]);
    assert.deepEqual(await readdir(result), ["output", "receipt.json"]);
    assert.match(
      `${execFileSync("python3", ["-m", "zipfile", "-l", await download(page, /^Download logs/)])}`,
      /^log /m,
    );
  });

  const page = await (await newProfile(browser)).newPage();
  const verdict = (): Promise<string> =>
    page
      .getByRole("main")
      .locator("[data-tone=good], [data-tone=warning], [data-tone=bad]")
      .first()
      .innerText();
  const sent: string[] = [];
  page.on("request", (request) => sent.push(request.url() + request.postData()));

  await t.test("a dropped folder passes, and nothing of it is uploaded", async () => {
    await page.goto(url);
    await page.getByRole("banner").getByRole("link", { name: "Verify" }).press("Enter");
    await dropFolder(page, result, "Drop a result folder here");
    assert.match(await verdict(), /^Verified: 2 files in output\//);
    await page.getByText("recorded on the chain", { exact: true }).waitFor();
    await looksRight(page, "verified");
    assert.doesNotMatch(sent.join(), /weights|model\.pt/);
  });

  await t.test("the receipt shows exactly the amount of the bill", async () => {
    const [paid = ""] = (await page.getByText(/dUSD, at /).innerText()).split(" ");
    await using bill = await page.context().newPage();
    await bill.goto(url + (await page.locator('main a[href^="/tasks/"]').getAttribute("href")));
    assert.equal(parseUnits(paid, 6), await recomputeBill(bill));
  });

  await t.test("a single file replaces that folder, and waits for its receipt", async () => {
    await page.getByLabel("Choose files").setInputFiles(model);
    await page.getByText("Now add the result's").waitFor();
    await page.getByLabel("Choose files").setInputFiles(join(result, "receipt.json"));
    await page.getByText("model.pt is the signed output/model.pt.").waitFor();
  });

  await t.test("the downloaded archive passes as it is", async () => {
    await page.getByLabel("Choose files").setInputFiles(`${result}.zip`);
    await page.getByText(/^Verified: 2 files in output/).waitFor();
  });

  await t.test("a changed byte fails, and the file's name stays text", async () => {
    await writeFile(join(result, "output/<b>x"), "y\n");
    await page.getByLabel("Choose a folder").setInputFiles(result);
    await page.getByText("output/<b>x was changed: its content differs.").waitFor();
    await looksRight(page, "not-verified");
    await button(page, "Start over").click();
    await page.getByText("Your browser reads the files.").waitFor();
  });

  await t.test("the example passes, and fails once the visitor edits its model", async () => {
    await button(page, "Try an example").click();
    await page.getByText(/^Verified: 2 files/).waitFor();
    await page.getByLabel("output/model.json").fill("{}");
    await page.getByText(/^output\/model\.json was changed/).waitFor();
  });
});

it("an archive of the app can be read with more files than its 16-bit count holds", async () => {
  const files = Array.from({ length: 2 ** 16 + 1 }, (_, index) => ({ name: `output/${index}`, input: "x" }));
  const bytes = new Uint8Array(await new Response(makeZip(files)).arrayBuffer());
  const read = (offset: number, length: number): Uint8Array => bytes.subarray(offset, offset + length);
  assert.equal((await zipEntries({ path: "many.zip", size: bytes.length, read })).length, files.length);
});
