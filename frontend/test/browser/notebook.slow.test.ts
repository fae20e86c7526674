import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { delimiter, join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { Frame } from "playwright-core";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { pythonPrograms } from "../../../scripts/python-programs.ts";
import { looksRight, type Page } from "../browser.ts";
import { chooseStart, setTaskFields, taskOf } from "../form-page.ts";
import { type GpuMarket, startGpuMarket } from "../gpu-market.ts";
import { button, download, endOfRun, openTab, runDraft } from "../task-path.ts";

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

describe("the example Notebook, with the real JupyterLab", () => {
  let market: GpuMarket;
  let page: Page;
  let lab: Frame;

  before(async () => {
    // A simulated worker runs no setup, and has the environment of this process.
    const programs = pythonPrograms("jupyterlab", join(import.meta.dirname, "notebook.requirements.txt"));
    const own = scratchFolder();
    process.env.PATH = `${programs}${delimiter}${process.env.PATH}`;
    for (const name of ["JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "IPYTHONDIR"])
      process.env[name] = join(own, name);
    market = await startGpuMarket(["North"]);
    page = await market.visit();
  });
  after(() => market?.stop());

  it("opens on the run's page, runs a cell in a kernel, and saves the notebook unasked", async () => {
    await chooseStart(page, "A notebook");
    await page.getByText("JupyterLab, until you stop the run").waitFor();
    const command = String((await taskOf(page)).command);
    const offline =
      "--LabApp.news_url=None --LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate --LabApp.extension_manager=readonly";
    await setTaskFields(page, { command: `${command.replace("8888", `${await freePort()}`)} ${offline}` });
    await runDraft(page, "Local test account");
    const frame = page.getByTitle("JupyterLab", { exact: true }).contentFrame().locator("iframe");
    await frame.waitFor();
    lab = (await (await frame.elementHandle())?.contentFrame()) as Frame;
    await lab.locator(".jp-DirListing-item", { hasText: "train.ipynb" }).dblclick();
    await lab.getByText(/Python 3.*\| Idle/).waitFor();
    await lab
      .locator(".jp-Cell .cm-content")
      .first()
      .fill('from IPython.display import Math\nprint("answer", 6 * 7)\nMath(r"\\sqrt{x^2}")');
    await page.keyboard.press("Shift+Enter");
    await lab.locator(".jp-OutputArea").getByText("answer 42").waitFor();
    await lab.locator(".jp-OutputArea mjx-container").waitFor();
    await lab.locator(".lm-TabBar-tab:not(.jp-mod-dirty)", { hasText: "train.ipynb" }).waitFor();
  });

  it("gives the worker's scripts neither the app's storage, nor its page, nor the network", async () => {
    assert.match(await page.evaluate("Object.keys(localStorage).join()"), /dekuper\.key/);
    const failures = await lab.evaluate(`Promise.all([
      () => top.localStorage,
      () => top.document,
      () => indexedDB.open("dekuper"),
      () => new Promise((loaded, refused) => {
        const request = Object.assign(new XMLHttpRequest(), { onload: loaded });
        addEventListener("securitypolicyviolation", () => refused({ name: "policy" }));
        request.open("GET", "/network.json");
        request.send();
      }),
    ].map((attempt) => Promise.try(attempt).then(() => "allowed", ({ name }) => name)))`);
    assert.deepEqual(failures, ["SecurityError", "SecurityError", "SecurityError", "policy"]);
  });

  it("does nothing outside of its sandbox", async () => {
    await using plain = await page.context().newPage();
    await plain.goto(`${market.url}/port.html#/lab`);
    assert.equal(plain.frames().length, 1);
  });

  it("downloads a file from JupyterLab", async () => {
    await lab.locator(".jp-DirListing-item", { hasText: "train.ipynb" }).click({ button: "right" });
    const [saved] = await Promise.all([
      page.waitForEvent("download"),
      lab.getByRole("menuitem", { name: "Download", exact: true }).click(),
    ]);
    assert.match(readFileSync(await saved.path(), "utf8"), /answer 42/);
    await looksRight(page, "jupyterlab");
  });

  it("does not stop if the notebook cannot be saved, and otherwise saves it first", async () => {
    await lab.evaluate('jupyterapp.commands.execute("docmanager:toggle-autosave")');
    await lab.waitForFunction('!jupyterapp.commands.isToggled("docmanager:toggle-autosave")');
    await lab.locator(".jp-Cell .cm-content").last().fill("typed_just_before_the_stop");
    await lab.evaluate(
      'void (jupyterapp.serviceManager.contents.save = () => Promise.reject(new Error("full")))',
    );
    await button(page, "Stop").click();
    await button(page, "Stop and save").click();
    await page.getByText("the run has not been stopped").waitFor();
    await lab.evaluate("delete jupyterapp.serviceManager.contents.save");
    await button(page, "Stop and save").click();
    await endOfRun(page);
    await openTab(page, "Files");
    const saved = readFileSync(await download(page, "Download train.ipynb"), "utf8");
    assert.match(saved, /answer 42.*typed_just_before_the_stop/s);
  });
});
