import assert from "node:assert/strict";
import { it } from "node:test";
import type { NodeHealth } from "@dekuper/protocol";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { chooseStart, setTaskFields, shows } from "../form-page.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, endOfRun, openPage, openTab, runDraft } from "../task-path.ts";

it("a user's own script, from the form to a comparison", async (t) => {
  await using stack = new AsyncDisposableStack();
  let health: NodeHealth = "healthy";
  const market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  const node = stack.adopt(await startSimulatedNode(market, {}, { health: () => health }), (one) =>
    one.stop(),
  );
  const { url } = stack.adopt(await serveDapp(market.network), (served) => served.stop());
  const page = await (await newProfile(stack.use(await launchHeadlessShell()))).newPage();
  const script = (rate: number) => ({
    name: "fit.sh",
    mimeType: "text/plain",
    buffer: Buffer.from(`echo step 1 loss ${rate}\necho step 2 loss 0.1\n`),
  });

  await t.test("is not dropped by a reload while it is being read", async () => {
    await page.goto(`${url}/submit`);
    await chooseStart(page, "Your script");
    await page.evaluate(`{
      const { arrayBuffer } = Blob.prototype;
      const read = new Promise((resolve) => (window.finishReading = resolve));
      Blob.prototype.arrayBuffer = function () { return read.then(() => arrayBuffer.call(this)); };
    }`);
    await page.getByLabel("Add files").setInputFiles(script(0.5));
    await page.getByText("Reading", { exact: true }).waitFor();
    const asked = page.waitForEvent("dialog");
    await page.evaluate("setTimeout(() => location.reload())");
    await (await asked).dismiss();
    await page.evaluate("finishReading()");
    await page.getByRole("radio", { name: "fit.sh" }).waitFor();
  });

  await t.test("is still the open draft after its launch", async () => {
    const resources = { memory: "64Mi", storage: "64Mi", duration: "30m" };
    await setTaskFields(page, { template: "batch", command: "sh fit.sh", resources, env: { LR: "0.5" } });
    await shows(page, "sh fit.sh");
    await runDraft(page, "Local test account");
    assert.equal(await endOfRun(page), "Succeeded");
    const address = page.url();
    for (const open of [() => openPage(page, url, "New run"), () => page.goto(`${url}/submit`)]) {
      await open();
      await page.getByRole("radio", { name: "Your script", checked: true }).waitFor();
    }
    await page.goto(address);
  });

  await t.test("is shown in the run's details", async () => {
    await page.getByRole("link", { name: "Details" }).click();
    await page.locator("summary", { hasText: /^fit\.sh$/ }).click();
    await page.getByText("echo step 1 loss 0.5").waitFor();
    await looksRight(page, "run-code");
  });

  await t.test("and its settings are named where two runs differ", async () => {
    await openTab(page, "New run");
    await page.getByLabel("Add files").setInputFiles(script(0.3));
    await page.getByText("echo step 1 loss 0.3").waitFor();
    await setTaskFields(page, { env: { LR: "0.3" } });
    await runDraft(page);
    await endOfRun(page);
    await openTab(page, "My runs");
    for (const at of [0, 1])
      await page
        .getByLabel(/^Compare /)
        .nth(at)
        .check();
    await page.getByText(/^\d+ differences$/).click();
    const rows = page.getByRole("table", { name: "Differences" }).getByRole("row");
    await rows.filter({ hasText: /^LR.*0\.3.*0\.5$/ }).waitFor();
    await rows.filter({ hasText: /^fit\.sh/ }).waitFor();
    await looksRight(page, "run-differences");
  });

  await t.test("whose node has a page, and is not offered once it is drained", async () => {
    assert.equal((await fetch(`${url}/nodes/${node.address}`)).status, 200);
    await openTab(page, "GPUs");
    await page.getByRole("link", { name: "Use No GPU" }).waitFor();
    health = "draining";
    await page.getByText("Draining").waitFor();
    await button(page, /^No GPU/).click();
    assert.equal(await page.getByRole("link", { name: /^Use / }).count(), 0);
    await looksRight(page, "gpus-draining");
  });
});
