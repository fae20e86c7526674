import assert from "node:assert/strict";
import { after, before, describe, it, type TestContext } from "node:test";
import type { Browser, BrowserContextOptions } from "playwright-core";
import { bytesToHex } from "viem";
import { newSpendingKey } from "../../../packages/client/src/model/keys.ts";
import { launchHeadlessShell, looksRight, newProfile, type Page, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { type LocalMarket, startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, download, endOfRun, openDraft, RUN } from "../task-path.ts";
import { injectWallet, type WalletOwner } from "../test-wallet.ts";
import { metaMask } from "../wallets/metamask.ts";
import { deploySafe } from "../wallets/safe.ts";
import type { TestWallet } from "../wallets/wallet.ts";

const WALLET = /^Browser wallet/;
const ADD = /^Add 20/;
const PLAY = "Get play money";
const WAITING = "The request to deposit is not on the chain yet.";

const stack = new AsyncDisposableStack();
let market: LocalMarket;
let browser: Browser;
let url: string;

before(async () => {
  market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  stack.adopt(await startSimulatedNode(market), (node) => node.stop());
  ({ url } = stack.adopt(await serveDapp(market.network), (served) => served.stop()));
  browser = stack.adopt(await launchHeadlessShell(), (open) => open.close());
});
after(() => stack.disposeAsync());

/** Opens an empty tab in a new browser. `change` alters the site's network file. */
async function visit(t: TestContext, change?: object, options?: BrowserContextOptions): Promise<Page> {
  const profile = await newProfile(browser, options);
  const errors: string[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error().message));
  t.after(() => profile.close().then(() => assert.deepEqual(errors, [])));
  if (change)
    await profile.route("**/network.json", (route) =>
      route.fulfill({ json: { ...market.network, ...change } }),
    );
  return profile.newPage();
}

async function openSignIn(page: Page): Promise<void> {
  await page.goto(`${url}/account`);
  await button(page.getByRole("main"), "Sign in").click();
}

const newMetaMask = async (isStuck = false) =>
  metaMask({ network: market.network, key: await market.newAccount(100_000_000n), isStuck });

describe("a deposit", () => {
  /** Opens the Balance page of a new key, and connects the wallet. */
  async function connect(t: TestContext, wallet: TestWallet, owner?: WalletOwner): Promise<Page> {
    const key = newSpendingKey();
    const page = await visit(
      t,
      { burnerKey: undefined },
      signedIn(url, market.network, bytesToHex(key.reveal())),
    );
    await page.addInitScript(`localStorage.setItem("dekuper.key-secrecy.${key.account.address}", "secret")`);
    await injectWallet(page.context(), wallet, owner);
    await page.goto(`${url}/account`);
    await button(page, WALLET).click();
    return page;
  }

  it("waits for a Safe's other owners, and neither a reload nor a second tab repeats it", async (t) => {
    const safe = await deploySafe(market, { owners: 2 });
    const page = await connect(t, safe);
    await button(page, ADD).dblclick();
    await page.getByText(WAITING).waitFor();
    await page.getByText("No longer in your wallet?").click();
    await looksRight(page, "safe-waiting");
    await page.reload();
    const tab = await page.context().newPage();
    await tab.goto(page.url());
    for (const one of [page, tab]) {
      await one.getByText(WAITING).waitFor();
      assert.ok(await button(one, ADD).isDisabled());
    }
    await tab.close();
    await safe.execute();
    await page.getByText("The request to deposit is confirmed on the chain.").waitFor();
    await button(page, "Balance 20.00 dUSD").waitFor();
    await looksRight(page, "safe-confirmed");
    assert.equal(safe.proposals.length, 1);
  });

  it("is reported as cancelled or as added when MetaMask replaces its transaction", async (t) => {
    const wallet = await newMetaMask(true);
    const page = await connect(t, wallet);
    await button(page, ADD).click();
    await page.getByText(WAITING).waitFor();
    await wallet.cancel();
    await page.getByText("You can send it again.").waitFor();
    await button(page, ADD).click({ trial: true });
    await button(page, ADD).click();
    await page.getByText(WAITING).waitFor();
    await wallet.speedUp();
    await page.getByText("Added.").waitFor();
    await button(page, "Balance 20.00 dUSD").waitFor();
  });

  it("can be sent again after it was declined, or after the user has stopped waiting for a silent wallet", async (t) => {
    const answers = [false, new Promise<boolean>(() => undefined)];
    const page = await connect(
      t,
      await deploySafe(market),
      (window) => window !== "batch" || (answers.shift() ?? true),
    );
    await button(page, ADD).click();
    await page.getByText("You declined in your wallet").waitFor();
    await button(page, ADD).click();
    await page.getByText("Confirm the request to deposit in your wallet.").waitFor();
    await page.getByText("No longer in your wallet?").click();
    await button(page, "Stop waiting").click();
    await button(page, ADD).click();
    await button(page, "Balance 20.00 dUSD").waitFor();
  });
});

it("an owner's Safe gets one withdrawal, although the owner clicks again after a reload", async (t) => {
  const safe = await deploySafe(market, { owners: 2 });
  await market.deployer.market.deposit(5_000_000n, { to: safe.address, mints: true });
  const page = await visit(t);
  await injectWallet(page.context(), safe);
  await page.goto(`${url}/provide`);
  await button(page, WALLET).click();
  await button(page, "Withdraw").click();
  await page.getByText("The request to withdraw is not on the chain yet.").waitFor();
  await page.reload();
  await button(page, "Withdraw").click();
  await page.getByText("Nothing was sent, because an earlier request to withdraw").waitFor();
  await looksRight(page, "safe-owner");
  await safe.reject();
  await page.getByText("The request to withdraw was cancelled or replaced in the wallet.").waitFor();
  assert.equal(safe.proposals.length, 1);
});

describe("the second signature of a sign-in", () => {
  /** Opens the sign-in dialog. The wallet's owner notes what the page says at each signature, and declines the second. */
  async function declining(t: TestContext, wallet: TestWallet): Promise<{ page: Page; shown: string[] }> {
    const page = await visit(t, { burnerKey: undefined });
    const shown: string[] = [];
    await injectWallet(
      page.context(),
      wallet,
      async (window) => window !== "sign" || shown.push(await page.getByRole("dialog").innerText()) !== 2,
    );
    await openSignIn(page);
    return { page, shown };
  }

  it("is explained before the wallet asks, and declining it has a clear outcome", async (t) => {
    const wallet = await newMetaMask();
    const first = await declining(t, wallet);
    const file = await download(first.page, WALLET);
    assert.match(first.shown[0] ?? "", /usually asks for two signatures/);
    assert.match(first.shown[1] ?? "", /Sign the same message once more/);
    const dialog = first.page.getByRole("dialog");
    await dialog.getByText("You declined the second signature, so this is a new account").waitFor();
    await dialog.getByLabel("Open the saved file").setInputFiles(file);
    await button(dialog, ADD).click();
    await button(first.page, "Balance 20.00 dUSD").waitFor();

    const { page, shown } = await declining(t, wallet);
    await button(page, WALLET).click();
    await page.getByText("Your account was not opened, and its money is untouched.").waitFor();
    assert.match(shown[1] ?? "", /sign for key 2, to check whether you have replaced key 1/);
    await looksRight(page, "key-2-declined");
    await button(page, WALLET).click();
    await button(page, "Balance 20.00 dUSD").waitFor();
  });
});

describe("play money", () => {
  it("takes a first visitor to a paid run with one button, and opens the same account in another browser", async (t) => {
    const page = await visit(t);
    const downloads: string[] = [];
    page.on("download", (file) => downloads.push(file.suggestedFilename()));
    await openDraft(page, url, {});
    await button(page, RUN).click();
    const play = button(page.getByRole("dialog"), PLAY);
    await looksRight(page, "play-money", { inView: play });
    await play.dblclick();
    assert.equal(await endOfRun(page), "Succeeded");
    assert.deepEqual(downloads, []);

    const other = await visit(t);
    await other.goto(url);
    await button(other, PLAY).click();
    await button(other, /^Balance 199\.\d+ dUSD/).waitFor();
  });

  it("goes to the key that is signed in, and the page shows no QR code", async (t) => {
    const key = newSpendingKey();
    const page = await visit(t, undefined, signedIn(url, market.network, bytesToHex(key.reveal())));
    await page.goto(`${url}/account`);
    await button(page, PLAY).click();
    await page.getByText("Added 100.00 dUSD.").waitFor();
    assert.equal((await market.deployer.market.funds(key.account.address)).free, 100_000_000n);
    assert.equal(await page.getByRole("img", { name: /^QR code/ }).count(), 0);
    await looksRight(page, "play-money-balance");
  });

  it("is not offered on a public market or in a lab, even if the network file has a test account", async (t) => {
    const certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
    for (const change of [
      { local: false },
      { lab: { url: "https://127.0.0.1:1", certificate, founder: market.deployer.address } },
    ]) {
      const page = await visit(t, change);
      await openSignIn(page);
      await page.getByLabel("Or open a key file").waitFor();
      assert.equal(await page.getByText(PLAY).count(), 0);
    }
  });
});
