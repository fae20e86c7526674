import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, before, describe, it, type TestContext } from "node:test";
import { readKeyFile } from "@dekuper/client";
import type { Browser, BrowserContextOptions } from "playwright-core";
import decodeQR from "qr/decode.js";
import { type Address, bytesToHex, getAddress, parseEther } from "viem";
import { privateKeyToAddress } from "viem/accounts";
import { writeKeyFile } from "../../../packages/client/src/account/key-file.ts";
import { newSpendingKey, type SpendingKey } from "../../../packages/client/src/model/keys.ts";
import { mint } from "../../../packages/client/test/chain.ts";
import { shortHex } from "../../ui/short-hex.ts";
import { type Locator, launchHeadlessShell, looksRight, newProfile, type Page } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { type LocalMarket, startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import {
  button,
  download,
  endOfRun,
  field,
  openDraft,
  openPage,
  orderRun,
  PAY,
  RUN,
  storedText,
  untilRunning,
} from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";

const CHAIN = { name: "Campus", coin: "CAM", explorer: "https://scan.test" };
const stack = new AsyncDisposableStack();
let market: LocalMarket;
let browser: Browser;
let url: string;

before(async () => {
  market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  stack.adopt(await startSimulatedNode(market), (node) => node.stop());
  ({ url } = stack.adopt(
    await serveDapp({ ...market.network, chain: CHAIN, burnerKey: undefined }),
    (served) => served.stop(),
  ));
  browser = stack.adopt(await launchHeadlessShell(), (open) => open.close());
});
after(() => stack.disposeAsync());

const secretOf = (key: SpendingKey) => bytesToHex(key.reveal());
const fileOf = (key: SpendingKey) => ({
  name: "key.txt",
  mimeType: "text/plain",
  buffer: Buffer.from(writeKeyFile(key)),
});
const funds = (address: Address) => market.deployer.market.funds(address);
const shownBalance = (page: Page, amount: string) => button(page, `Balance ${amount} dUSD`).waitFor();

/** Opens the Balance page in a new browser. With a key, that is signed in, as release 0.2.0 has stored it. No page may throw. */
async function visit(t: TestContext, key?: SpendingKey, options?: BrowserContextOptions): Promise<Page> {
  const { chainId, taskRegistry } = market.network.deployment;
  const name = `dekuper.key.${chainId}.${getAddress(taskRegistry)}`;
  const localStorage = key ? [{ name, value: JSON.stringify({ secret: secretOf(key), isSafe: true }) }] : [];
  const storageState = { cookies: [], origins: [{ origin: url, localStorage }] };
  const profile = await newProfile(browser, { storageState, ...options });
  const errors: string[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error().message));
  t.after(() => profile.close().then(() => assert.deepEqual(errors, [])));
  const page = await profile.newPage();
  await page.goto(`${url}/account`);
  return page;
}

async function secondTab(page: Page): Promise<Page> {
  const tab = await page.context().newPage();
  await tab.goto(page.url());
  return tab;
}

async function signInDialog(page: Page): Promise<Locator> {
  await button(page.getByRole("main"), "Sign in").click();
  return page.getByRole("dialog");
}

/** Gives the browser a wallet with 100 dUSD, and returns its address. */
async function addWallet(page: Page, isFickle = false): Promise<Address> {
  const key = await market.newAccount(100_000_000n);
  await injectWallet(page.context(), { network: market.network, key, batches: true, isFickle });
  await page.reload();
  return privateKeyToAddress(key);
}

/** Reads a QR code from its picture, as a phone does. */
async function scan(within: Locator, asksFor: string): Promise<string> {
  const picture = await within
    .getByRole("img", { name: `QR code that asks a wallet app for ${asksFor}` })
    .screenshot();
  const { width, height, data } = await within.evaluate(
    async (_, png) => {
      const bitmap = await createImageBitmap(new Blob([Uint8Array.from(png)]));
      const { width, height } = bitmap;
      const canvas = new OffscreenCanvas(width, height).getContext("2d");
      canvas?.drawImage(bitmap, 0, 0);
      return { width, height, data: canvas?.getImageData(0, 0, width, height).data };
    },
    [...picture],
  );
  return decodeQR({ width, height, data: data ?? assert.fail() }, { effort: Infinity, timeLimit: Infinity });
}

describe("a key", () => {
  it("takes no money after a refused download, until its own file is opened", async (t) => {
    const page = await visit(t, undefined, { acceptDownloads: false });
    const dialog = await signInDialog(page);
    assert.equal(await dialog.getByLabel("Dekuper 0.1.0").isVisible(), false);
    await button(dialog, "Start without a wallet").click();
    const backup = dialog.getByLabel("Open the saved file");
    await backup.setInputFiles(fileOf(newSpendingKey()));
    await dialog.getByText(/^That is the key of 0x.*, not of 0x/).waitFor();
    await looksRight(page, "confirm-backup");
    await page.reload();
    await button(page, "Save key as a file").first().click();
    await page.getByText("Confirm your key's backup").waitFor();
    assert.equal(await field(page, "Amount to add").count(), 0);
  });

  it("of a wallet that signs differently each time takes money once its file is opened", async (t) => {
    const page = await visit(t);
    await addWallet(page, true);
    const dialog = await signInDialog(page);
    await button(dialog, /^Browser wallet/).click();
    const [saved] = await Promise.all([
      page.waitForEvent("download"),
      button(dialog, "Save key as a file").click(),
    ]);
    assert.equal(await button(page, /^Add 20/).count(), 0);
    await dialog.getByLabel("Open the saved file").setInputFiles(await saved.path());
    await button(dialog, /^Add 20/).waitFor();
  });

  it("with money outlasts a sign-out, which all tabs follow, and is erased only against its file", async (t) => {
    const { key } = await market.account({ balance: 4 });
    const page = await visit(t, key);
    const tab = await secondTab(page);
    await shownBalance(tab, "4.00");
    await button(page, "Sign out").click();
    await tab.getByText("Sign in to see your balance").waitFor();
    await page.reload();
    await page.getByRole("listitem").getByText("4.00 dUSD").waitFor();
    await looksRight(page, "signed-out");
    await button(page, "Use this key").click();
    await shownBalance(tab, "4.00");

    await button(page, "Sign out").click();
    await button(page, "Erase").click();
    const backup = page.getByRole("dialog").getByLabel("Or open a key file");
    await backup.setInputFiles(fileOf(newSpendingKey()));
    await page.getByText(/^That is the key of/).waitFor();
    await looksRight(page, "erase-key");
    assert.ok((await storedText(page)).includes(secretOf(key)));
    await backup.setInputFiles(fileOf(key));
    await button(tab, "Use this key").waitFor({ state: "detached" });
    await button(page, "Use this key").waitFor({ state: "detached" });
    assert.ok(!(await storedText(page)).includes(secretOf(key)));
  });

  it("with money outlasts a sign-in in a tab that has not heard of it", async (t) => {
    const { key } = await market.account({ balance: 50 });
    const page = await visit(t);
    const deaf = await page.context().newPage();
    await deaf.addInitScript(`addEventListener("storage", (event) => event.stopImmediatePropagation())`);
    await deaf.goto(page.url());
    const stale = await signInDialog(deaf);
    await (await signInDialog(page)).getByLabel("Or open a key file").setInputFiles(fileOf(key));
    await shownBalance(page, "50.00");
    await button(stale, "Start without a wallet").click();
    await shownBalance(page, "0.00");
    await page.keyboard.press("Escape");
    await button(page.getByRole("listitem").filter({ hasText: "50.00 dUSD" }), "Use this key").click();
    await shownBalance(page, "50.00");
    // The new key was never used.
    await button(page, "Erase").click();
    await page.getByText("Signed out, but still in this browser").waitFor({ state: "detached" });
  });

  it("stays signed in if the browser has no room to keep it", async (t) => {
    const { key } = await market.account({ balance: 3 });
    const page = await visit(t, key);
    await shownBalance(page, "3.00");
    await page.evaluate(`for (let size = 2 ** 23, at = 0; size >= 1; at++)
      try { localStorage.setItem("f" + at, "x".repeat(size)); } catch { size /= 2; }`);
    await button(page, "Sign out").click();
    await page.getByText("This browser has no room to keep your key").waitFor();
    await page.reload();
    await shownBalance(page, "3.00");
  });
});

describe("paying", () => {
  it("names amount, network and coin, also in QR codes, and what arrives is deposited and orders the run", async (t) => {
    const page = await visit(t);
    const { chainId, token } = market.network.deployment;
    await openDraft(page, url, {});
    await button(page, RUN).click();
    const dialog = page.getByRole("dialog");
    await button(dialog, "Start without a wallet").waitFor();
    const file = await download(page, "Start without a wallet");
    const { address } = readKeyFile(await readFile(file, "utf8")).account;
    await dialog.getByLabel("Open the saved file").setInputFiles(file);
    await field(page, "Amount to add").fill("12.345");
    assert.equal(
      await scan(dialog, "12.345 dUSD"),
      `ethereum:${getAddress(token)}@${chainId}/transfer?address=${address}&uint256=12345000`,
    );
    await dialog.getByText(`Campus (chain ${chainId})`).waitFor();
    await dialog.getByText(address).waitFor();
    await looksRight(page, "transfer");

    await mint(market.network, address, 12);
    await dialog.getByText("12.00 dUSD have arrived. Depositing them needs CAM for gas").waitFor();
    await looksRight(page, "transfer-gas");
    const request = await scan(dialog, "");
    const [, wei = ""] =
      new RegExp(`^ethereum:${address}@${chainId}\\?value=(\\d+)$`).exec(request) ?? assert.fail(request);
    await market.control.setBalance({ address, value: BigInt(wei) });
    assert.equal(await endOfRun(page), "Succeeded");
  });

  it("deposits a transfer once with two tabs open, and leaves what the key has withdrawn to itself", async (t) => {
    const { key, address, market: own } = await market.account();
    const page = await visit(t, key);
    const tab = await secondTab(page);
    await openPage(tab, url, "My runs");
    await page.getByText("While this site is open").waitFor();
    await mint(market.network, address, 7);
    for (const one of [page, tab]) await shownBalance(one, "7.00");
    await page.getByText("Your balance is now 7.00 dUSD.").waitFor();
    assert.equal(await own.publicClient.getTransactionCount({ address }), 1);

    await own.withdraw(2_000_000n);
    for (const one of [page, tab]) {
      await one.getByText("2.00 dUSD are at your key's address").waitFor();
      await button(one, "Move to the balance").click({ trial: true });
    }
    await looksRight(tab, "undeposited");
    await mint(market.network, address, 3);
    await shownBalance(tab, "8.00");
    assert.equal((await funds(address)).tokens, 2_000_000n);
    await tab.getByText("2.00 dUSD are at your key's address").waitFor();
    await button(tab, "Move to the balance").click();
    await shownBalance(page, "10.00");
  });

  it("names the wallet, sends just what its button says, and disconnects", async (t) => {
    const key = newSpendingKey();
    const page = await visit(t, key);
    const wallet = await addWallet(page);
    await button(page, /^Browser wallet/).click();
    await page.getByText("Connected: Browser wallet").getByText(shortHex(wallet)).waitFor();
    const add = button(page, /^Add 20\.00 dUSD and [\d.]+ CAM$/);
    await add.click({ trial: true });
    // The amount follows the price of gas, so it is read at the click.
    const said = await add.evaluate((element: HTMLElement) => {
      const { textContent } = element;
      element.click();
      return textContent;
    });
    const [coin = ""] = /[\d.]+(?= CAM)/.exec(said) ?? [];
    await shownBalance(page, "20.00");
    assert.equal((await funds(key.account.address)).coin, parseEther(coin));
    await looksRight(page, "wallet");
    await button(page, "Disconnect").click();
    await button(page, /^Browser wallet/).waitFor();
    await openPage(page, url, "Docs");
    assert.match(
      await page.getByRole("region", { name: "This market" }).innerText(),
      /Campus.*Gas is paid in\s+CAM/s,
    );
  });

  it("offers the amount that the warning about a short balance has named", async (t) => {
    const page = await visit(t, (await market.account({ balance: 1 })).key);
    await addWallet(page);
    await openDraft(page, url, { resources: { duration: "29d" } });
    const named = await button(page, /^Add \d/).innerText();
    await button(page, named).click();
    await button(page, /^Browser wallet/).click();
    await button(page.getByRole("dialog"), named).waitFor();
  });

  it("offers no run without gas, and asks for just that", async (t) => {
    const { key, address } = await market.account({ balance: 5 });
    await market.control.setBalance({ address, value: 0n });
    const page = await visit(t, key);
    await addWallet(page);
    await openDraft(page, url, {});
    await page.getByText("Your key has too little CAM for gas").waitFor();
    assert.ok(await button(page, RUN).isDisabled());
    await button(page, "Add gas").click();
    assert.match(
      await scan(page.getByRole("dialog"), ""),
      new RegExp(`^ethereum:${address}@\\d+\\?value=[1-9]`),
    );
    await looksRight(page, "add-gas");
    await button(page, /^Browser wallet/).click();
    await button(page, /^Add [\d.]+ CAM$/).click();
    await button(page, RUN).click({ trial: true });
    assert.equal((await funds(address)).free, 5_000_000n);
  });
});

it("a withdrawal refuses the market's contracts and a mistyped address, is reviewed, and takes the gas along", async (t) => {
  const { key, address } = await market.account({ balance: 9 });
  const page = await visit(t, key);
  const to = newSpendingKey().account.address;
  const { token, paymentEscrow } = market.network.deployment;
  await field(page, "Amount to withdraw").fill("9");
  for (const [wrong, words] of [
    [token, "That is the token's own contract."],
    [paymentEscrow.toLowerCase(), "That is the market's escrow contract."],
    ["0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92267", "This address has a wrong checksum"],
  ] as const) {
    await field(page, "To").fill(wrong);
    await page.getByText(words).waitFor();
    assert.ok(await button(page, "Review withdrawal").isDisabled());
  }
  await page.getByLabel("Include the unused gas, 1 CAM").check();
  await field(page, "To").fill(` ${to} `);
  await field(page, "To").press("Enter");
  await page.getByRole("dialog").getByText(to).waitFor();
  await looksRight(page, "withdrawal");
  await page.keyboard.press("Enter"); // a second one only closes the review
  await button(page, "Review withdrawal").click();
  assert.equal((await funds(address)).free, 9_000_000n);
  await button(page, "Withdraw 9.00 dUSD").dblclick();
  await page.getByText("Withdrawn.").waitFor();
  const { tokens, coin } = await funds(to);
  assert.equal(tokens, 9_000_000n);
  assert.ok(coin > parseEther("0.99"));
});

it("a run is stopped by an open tab for a closed one, and is extended or repeated only after its price was shown", async (t) => {
  const { key, address, market: own } = await market.account({ balance: 1 });
  const page = await visit(t, key);
  const sent = () => own.publicClient.getTransactionCount({ address });
  await orderRun(page, url, { script: "sleep 3600", resources: { duration: "2h" } });
  await untilRunning(page);
  await button(page, "Extend").click();
  await button(page, "Show the price").click();
  await button(page, PAY).waitFor();
  await page.keyboard.press("Escape");
  assert.equal(await sent(), 1);

  const balance = await secondTab(page);
  await balance.goto(`${url}/account`);
  await balance.getByText("You keep paying for 1 run").waitFor();
  await balance.close();

  const leaving = await secondTab(page);
  await untilRunning(leaving);
  await button(leaving, "Stop").click();
  const clicked = leaving.waitForEvent("dialog");
  button(leaving, "Stop and save")
    .evaluate((element: HTMLElement) => {
      element.click();
      alert(dispatchEvent(new Event("beforeunload", { cancelable: true })) ? "lets go" : "asks");
    })
    .catch(() => undefined);
  assert.equal((await clicked).message(), "asks");
  await leaving.close();
  assert.equal(await endOfRun(page), "Stopped");

  await button(page, "Run again").click();
  await page
    .getByRole("dialog", { name: "Order at this price?" })
    .getByRole("button", { name: PAY })
    .waitFor();
  assert.equal((await own.runs(address)).length, 1);
  await market.control.setBalance({ address, value: 0n });
  await button(page.getByRole("dialog"), "Add gas").waitFor();
  assert.ok(await button(page, PAY).isDisabled());
  await looksRight(page, "price-without-gas");
});
