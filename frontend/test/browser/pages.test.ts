import assert from "node:assert/strict";
import { after, afterEach, before, beforeEach, describe, it } from "node:test";
import type { Browser, Page } from "playwright-core";
import { aNetwork } from "../../../packages/client/test/builders.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { chooseStart, openTaskFile, setTaskFields, taskOf } from "../form-page.ts";
import { firstViewKb } from "../scripts-size.ts";
import { button, field } from "../task-path.ts";

/** Its RPC does not answer. */
const NETWORK = { ...aNetwork(), burnerKey: `0x${"6".repeat(64)}` };

/** Waits for earlier writes, and then blocks the store as a slow disk does. */
const STALL_DRAFTS = `new Promise((stalled) => {
  indexedDB.open("dekuper").onsuccess = ({ target }) => {
    const store = target.result.transaction("drafts", "readwrite").objectStore("drafts");
    const again = () => { store.count().onsuccess = () => { stalled(); again(); }; };
    again();
  };
})`;

describe("the dApp while the chain does not answer", () => {
  let dapp: { url: string; stop(): Promise<void> };
  let browser: Browser;
  let page: Page;

  before(async () => {
    dapp = await serveDapp(NETWORK);
    browser = await launchHeadlessShell();
  });

  beforeEach(async () => {
    page = await (await newProfile(browser)).newPage();
  });

  afterEach(() => page.context().close());

  after(async () => {
    await browser?.close();
    await dapp?.stop();
  });

  it("says that the chain does not answer, and what to do", async () => {
    await page.goto(dapp.url);
    await page.locator("[data-code=RPC_UNAVAILABLE]").first().waitFor();
    await looksRight(page, "no-chain");
  });

  it("keeps a draft with its files over a reload, one for each choice", async () => {
    await page.goto(`${dapp.url}/submit`);
    await page.getByText("Drop your data here").waitFor();
    await chooseStart(page, "Your script");
    await field(page, "Command").fill("echo mine");
    const file = { name: "words.txt", mimeType: "text/plain", buffer: Buffer.from("forty-two") };
    await page.getByLabel("Add files").setInputFiles([file]);
    await button(page, "Remove words.txt").waitFor();
    await chooseStart(page, "A shell");
    await page.evaluate(STALL_DRAFTS);
    await field(page, "Stop after").fill("7m");
    await page.reload();
    assert.equal(await field(page, "Stop after").inputValue(), "7m");
    await chooseStart(page, "Your script");
    await button(page, "Remove words.txt").waitFor();
    assert.equal(await field(page, "Command").inputValue(), "echo mine");
  });

  it("shows task.yaml in the form, and the command for what needs a login", async () => {
    await page.goto(`${dapp.url}/submit?start=script`);
    await page.getByRole("radio", { name: "task.yaml" }).check();
    await field(page, "task.yaml").fill("{ template: pytorch, timeout: 6h, inputs: [s3://bucket/data] }");
    await page.getByText("This needs your login for AWS").waitFor();
    await page.getByText("dekuper run task.yaml").waitFor();
    assert.equal(await field(page, "Stop after").inputValue(), "6h");
  });

  it("names a mistake at its field, or leads to it in task.yaml", async () => {
    await page.goto(`${dapp.url}/submit?start=script`);
    await setTaskFields(page, { "resources.memory": "lots" });
    await page.getByRole("radio", { name: "train.py" }).check();
    await page.getByRole("listitem").getByText("memory: lots").waitFor();
    await field(page, "Stop after").fill("soon");
    await page.getByText("Expected a duration such as 90s, 30m, 6h or 1h30m.", { exact: true }).waitFor();
    await page.getByRole("alert").getByText("a size such as 500Mi or 64Gi").waitFor();
    await button(page, "Edit task.yaml").click();
    await field(page, "task.yaml").getByText("lots").waitFor();
    assert.doesNotMatch(await page.getByRole("main").innerText(), /TASK_FILE_INVALID/);
    await looksRight(page, "mistakes");
  });

  it("opens the stored drafts of removed examples whole, and a released link", async () => {
    const yaml =
      "name: mine\ntemplate: pytorch\ncommand: python3 tune.py\nworkers: 2\ngrace: 5m\nduration: 1h\n";
    const record = {
      version: 1,
      yaml,
      texts: { "tune.py": "print(42)" },
      sweep: "LR=1,2",
      managed: { disk: "9Gi" },
    };
    const names = ["Fine-tune", "Git", "Two providers"];
    const container = { name: "first", image: "example.org/mine:1", script: "echo old", duration: "1h" };
    const stored = {
      ...Object.fromEntries(names.map((name) => [`dekuper.draft.3.${name}`, JSON.stringify(record)])),
      "dekuper.draft.2": JSON.stringify({ template: "container", forms: { container } }), // of release 0.1.0
    };
    await page.goto(`${dapp.url}/icon.svg`);
    await page.evaluate(`void Object.assign(localStorage, ${JSON.stringify(stored)})`);
    await page.goto(`${dapp.url}/submit`);
    assert.partialDeepStrictEqual(await taskOf(page), { image: container.image, command: "echo old" });
    const assertWhole = async (): Promise<void> => {
      await field(page, "tune.py").getByText("42").waitFor();
      await page.getByRole("listitem").getByText("grace: 5m").waitFor();
      assert.equal(await field(page, "Sweep").filter({ visible: true }).inputValue(), record.sweep);
      assert.equal(await openTaskFile(page), yaml);
    };
    for (const name of names) {
      await chooseStart(page, name);
      await assertWhole();
      assert.equal(await field(page, "Controller's disk").inputValue(), "9Gi");
    }
    await chooseStart(page, "Image");
    await button(page, "Delete this draft").click();
    await button(page, "Discard my changes").click();
    await page.getByRole("radio", { name: "Image", exact: true }).waitFor({ state: "detached" });
    const link = new URLSearchParams({ "task.yaml": yaml, sweep: record.sweep, "file:tune.py": "print(42)" });
    await page.goto(`${dapp.url}/submit#${link}`);
    await assertWhole();
  });

  it("offers the test account on local networks only, whatever the network file holds", async () => {
    const choices = async () => {
      await page.goto(dapp.url);
      await page.getByRole("banner").getByRole("button", { name: "Sign in" }).click();
      await page.getByText("No wallet was found in this browser.").waitFor();
      return page.getByRole("button", { name: "Local test account" }).count();
    };
    assert.equal(await choices(), 1);
    await looksRight(page, "sign-in");
    await page.route("**/network.json", (route) => route.fulfill({ json: { ...NETWORK, local: false } }));
    assert.equal(await choices(), 0);
  });

  it("searches the manual, and returns to the results", async () => {
    await page.goto(`${dapp.url}/docs/guides/app`);
    await page.getByRole("banner").getByRole("button", { name: "Sign in" }).waitFor(); // the app has started
    await field(page, "Search the manual").fill("walletconnect");
    await page.keyboard.press("Enter");
    const result = page
      .getByRole("list", { name: "Results" })
      .getByRole("link", { name: "Use the app › Limits" });
    await result.waitFor();
    await looksRight(page, "manual-search");
    await result.click();
    await page.waitForURL(/\/docs\/guides\/app#limits$/);
    await page.goBack();
    await result.waitFor();
  });

  it("says so when the site has no network file", async () => {
    await page.route("**/network.json", (route) => route.fulfill({ status: 404, json: {} }));
    await page.goto(dapp.url);
    await page.locator("[data-code=NETWORK_UNKNOWN]").waitFor();
  });

  it("runs no inline script, and does not work in a frame", async () => {
    await page.goto(dapp.url);
    await page.locator("[data-code=RPC_UNAVAILABLE]").first().waitFor(); // the app has started
    await page.evaluate(`document.body.append(
      Object.assign(document.createElement("script"), { text: "window.ran = true" }),
      Object.assign(document.createElement("iframe"), { src: "/submit" }))`);
    await page.frameLocator("iframe").getByText("This app does not work inside another page.").waitFor();
    assert.equal(await page.evaluate("window.ran"), undefined);
  });

  it("has its headline in the HTML, which names under 200 kB of script", async () => {
    assert.match(await (await fetch(dapp.url)).text(), /<h1>Train on GPUs all over the world/);
    const size = await firstViewKb(dapp.url);
    assert.ok(size > 50 && size < 200, `${size} kB`);
  });
});
