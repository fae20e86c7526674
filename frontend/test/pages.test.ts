import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { Browser, Page } from "playwright-core";
import { aNetwork } from "../../packages/client/test/builders.ts";
import { launchBrowser, looksRight, newProfile } from "./browser.ts";
import { serveDapp } from "./dapp-server.ts";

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
    browser = await launchBrowser();
    page = await (await newProfile(browser)).newPage();
  });

  after(async () => {
    await browser?.close();
    await dapp?.stop();
  });

  it("says that the chain does not answer, and what to do", async () => {
    await page.goto(dapp.url);
    await page.getByText("RPC_UNAVAILABLE").first().waitFor();
    await looksRight(page, "no-chain");
  });

  it("keeps a draft with its files over a reload, one for each template", async () => {
    await page.goto(`${dapp.url}/submit`);
    await page.getByLabel("Script (sh)").fill("echo mine");
    const file = { name: "words.txt", mimeType: "text/plain", buffer: Buffer.from("forty-two") };
    await page.getByLabel("Input files").setInputFiles([file]);
    await page.getByText("/input/words.txt").waitFor();
    await page.evaluate(STALL_DRAFTS);
    await page.getByRole("radio", { name: /^Container/ }).check();
    await page.getByLabel("Script (sh)").fill("echo another");
    await page.reload();
    assert.equal(await page.getByLabel("Script (sh)").inputValue(), "echo another");
    await page.getByRole("radio", { name: /^Batch/ }).check();
    assert.equal(await page.getByLabel("Script (sh)").inputValue(), "echo mine");
    await page.getByText("/input/words.txt").waitFor();
  });

  it("names each wrong field of a run", async () => {
    await page.getByLabel("Name").fill("Not A Name");
    await page.getByLabel("Memory").fill("lots");
    await page.getByLabel("Stop after").fill("soon");
    await page.getByRole("button", { name: /^Run/ }).click();
    await page.getByText("Enter lower-case letters, digits and -, at most 63.").waitFor();
    await page.getByText("Enter a size such as 500Mi or 64Gi.").waitFor();
    await page.getByText("Enter a duration such as 90s, 30m, 6h or 1h30m.").waitFor();
    await looksRight(page, "mistakes");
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

  it("says so when the site has no network file", async () => {
    await page.route("**/network.json", (route) => route.fulfill({ status: 404, json: {} }));
    await page.goto(dapp.url);
    await page.getByText("NETWORK_UNKNOWN").waitFor();
  });

  it("sends a content security policy", async () => {
    const policy = (await fetch(dapp.url)).headers.get("content-security-policy") ?? "";
    for (const rule of ["default-src 'self'", "object-src 'none'", "frame-ancestors 'none'"])
      assert.ok(policy.includes(rule), rule);
  });
});
