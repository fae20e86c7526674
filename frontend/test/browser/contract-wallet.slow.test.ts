import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, before, describe, it, type TestContext } from "node:test";
import { readKeyFile } from "@dekuper/client";
import type { Browser } from "playwright-core";
import { bytesToHex, concat, getAddress, type Hex, parseEther, stringToHex } from "viem";
import { signInMessage } from "../../../packages/client/src/account/sign-in.ts";
import { newSpendingKey, type SpendingKey } from "../../../packages/client/src/model/keys.ts";
import { releasedKeyOf } from "../../../packages/client/test/released-key.ts";
import { launchHeadlessShell, looksRight, newProfile, type Page } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { type LocalMarket, startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, download, endOfRun, field, openDraft, openPage, RUN } from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";
import { metaMask } from "../wallets/metamask.ts";
import { deploySafe } from "../wallets/safe.ts";
import type { TestWallet } from "../wallets/wallet.ts";

const stack = new AsyncDisposableStack();
let market: LocalMarket;
let browser: Browser;
let url: string;

before(async () => {
  market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  stack.adopt(await startSimulatedNode(market), (node) => node.stop());
  ({ url } = stack.adopt(await serveDapp({ ...market.network, burnerKey: undefined }), (served) =>
    served.stop(),
  ));
  browser = stack.adopt(await launchHeadlessShell(), (open) => open.close());
});
after(() => stack.disposeAsync());

const WALLET = /^Browser wallet/;
const keyIn = async (file: string): Promise<SpendingKey> => readKeyFile(await readFile(file, "utf8"));
const balanceOf = async ({ account }: SpendingKey): Promise<bigint> =>
  (await market.deployer.market.funds(account.address)).free;

async function fund({ account }: SpendingKey, coin = parseEther("0.5")): Promise<void> {
  await (await market.account({ wallet: 9 })).market.deposit(9_000_000n, { to: account.address, coin });
}

/** Opens the Balance page in a new browser with a wallet, by default a Safe. `oldKey` is the key that release 0.3.0 gave that wallet. */
async function visit(t: TestContext, given?: TestWallet): Promise<{ page: Page; oldKey: SpendingKey }> {
  const { network } = market;
  const wallet = given ?? (await deploySafe(market));
  const profile = await newProfile(browser);
  const errors: string[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error().message));
  t.after(() => profile.close().then(() => assert.deepEqual(errors, [])));
  await injectWallet(profile, wallet);
  const page = await profile.newPage();
  await page.goto(`${url}/account`);
  const deployment = { ...network.deployment, taskRegistry: getAddress(network.deployment.taskRegistry) };
  const params = [stringToHex(signInMessage(deployment, wallet.address, url, 1)), wallet.address];
  return {
    page,
    oldKey: releasedKeyOf((await wallet.request({ method: "personal_sign", params }, url)) as Hex),
  };
}

/** Signs a key in as release 0.3.0 stored it, and loads a page. */
async function storeKey(page: Page, key: SpendingKey, path = "/account"): Promise<void> {
  const { chainId, taskRegistry } = market.network.deployment;
  await page.evaluate(({ slot, text }) => localStorage.setItem(slot, text), {
    slot: `dekuper.key.${chainId}.${getAddress(taskRegistry)}`,
    text: JSON.stringify({ version: 1, secret: bytesToHex(key.reveal()), isSafe: true }),
  });
  await page.goto(url + path);
}

const openSignIn = (page: Page): Promise<void> => button(page.getByRole("main"), "Sign in").click();

async function assertNoDepositOffered(page: Page): Promise<void> {
  assert.equal(await field(page, "Amount to add").count(), 0);
  assert.equal(await page.getByRole("img", { name: /^QR code/ }).count(), 0);
}

describe("a contract wallet", () => {
  it("gets a random key, which takes money once its file is opened, also in another browser", async (t) => {
    const { page, oldKey } = await visit(t);
    await openSignIn(page);
    const file = await download(page, WALLET);
    assert.notEqual((await keyIn(file)).account.address, oldKey.account.address);
    await page.getByText("this is a new account with a key file").waitFor();
    await assertNoDepositOffered(page);
    await looksRight(page, "contract-wallet");
    await page.getByRole("dialog").getByLabel("Open the saved file").setInputFiles(file);
    await button(page.getByRole("dialog"), /^Add 20/).waitFor();

    const { page: other } = await visit(t);
    await openSignIn(other);
    await other.getByLabel("Or open a key file").setInputFiles(file);
    await button(other.getByRole("dialog"), WALLET).click();
    await button(other.getByRole("dialog"), /^Add 20/).click();
    await button(other, "Balance 20.00 dUSD").waitFor();
    assert.equal(await other.getByText("Replace your key").count(), 0);
  });

  it("opens its old account, and is led through a rotation that survives a reload", async (t) => {
    const { page, oldKey } = await visit(t);
    await fund(oldKey);
    await openSignIn(page);
    await button(page, WALLET).click();
    await button(page, "Balance 9.00 dUSD").waitFor();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    await button(page, "Make a new key").waitFor();
    await assertNoDepositOffered(page);
    await looksRight(page, "rotation-replace");
    const file = await download(page, "Make a new key");

    await page.goto(`${url}/runs`);
    const finish = page.getByRole("link", { name: "Finish replacing your key" });
    await finish.waitFor();
    await looksRight(page, "rotation-alert");
    await finish.click();
    await page.getByText("Step 2 of 3").waitFor();
    assert.equal(await balanceOf(oldKey), 9_000_000n);
    await page.getByLabel("Open the saved file").setInputFiles(file);
    await button(page, "Move the balance").click({ trial: true });
    await looksRight(page, "rotation-move");
    await button(page, "Move the balance").click();
    await field(page, "Amount to add").waitFor();
    assert.deepEqual([await balanceOf(oldKey), await balanceOf(await keyIn(file))], [0n, 9_000_000n]);
  });

  it("orders a run only with the new key, after the rotation", async (t) => {
    const { page, oldKey } = await visit(t);
    await fund(oldKey);
    await openDraft(page, url, {});
    await button(page, RUN).click();
    await button(page, WALLET).click();
    const file = await download(page, "Make a new key");
    await page.getByLabel("Open the saved file").setInputFiles(file);
    await button(page, "Move the balance").click();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    await button(page, RUN).click();
    assert.equal(await endOfRun(page), "Succeeded");
    assert.deepEqual(await market.deployer.market.runs(oldKey.account.address), []);
  });

  it("can finish the rotation although the old key has no gas, and sends that gas with a button", async (t) => {
    const { page, oldKey } = await visit(t);
    await fund(oldKey, 0n);
    await openSignIn(page);
    await button(page, WALLET).click();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    await page.getByLabel("Open the saved file").setInputFiles(await download(page, "Make a new key"));
    await button(page, "Move the balance").click();
    await page.locator('[data-code="INSUFFICIENT_GAS"]').waitFor();
    await looksRight(page, "rotation-gas");
    await button(page, "Leave it there").click();
    await field(page, "Amount to add").waitFor();
    await button(page, "Move 9.00 dUSD to your key").click();
    await button(page, /^Send [\d.]+ ETH from your wallet$/).click();
    await page.getByText("The gas has arrived").waitFor();
    await button(page, "Move 9.00 dUSD to your key").click();
    await button(page, "Balance 9.00 dUSD").waitFor();
  });

  it("with empty signatures enters the shared account only on request", async (t) => {
    const { page, oldKey } = await visit(t, await deploySafe(market, { signsOnChain: true }));
    await fund(oldKey);
    await openSignIn(page);
    await button(page, WALLET).click();
    await page.getByText("one shared account").waitFor();
    await looksRight(page, "shared-account");
    await download(page, "Continue with my own key");
    await button(page.getByRole("dialog"), "Close").click();
    await button(page, "Balance 0.00 dUSD").waitFor();
    assert.equal(await page.getByText(/^Former key/).count(), 0);

    await button(page, "Sign out").click();
    await openSignIn(page);
    await button(page, WALLET).click();
    await button(page, "Open the shared account").click();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    await button(page, "Balance 9.00 dUSD").waitFor();
    await button(page, "Make a new key").waitFor();
  });
});

describe("a key that an earlier release has stored", () => {
  it("is recognised as that of the empty signature, also when it is signed out", async (t) => {
    const { page } = await visit(t);
    await storeKey(page, releasedKeyOf("0x"), "/runs");
    await page.getByRole("link", { name: "Replace your key" }).click();
    await button(page, "Make a new key").waitFor();
    await assertNoDepositOffered(page);
    await button(page, "Sign out").click();
    await page.getByText("Not secret").waitFor();
  });

  it("is suspect if a contract wallet is connected or remembered, until its owner says otherwise", async (t) => {
    const { page, oldKey } = await visit(t);
    await storeKey(page, newSpendingKey());
    await button(page, WALLET).click();
    await page.getByText("This browser has used a contract wallet").waitFor();
    await assertNoDepositOffered(page);
    await looksRight(page, "rotation-suspect");
    await button(page, "My key is not from that wallet").click();
    await button(page, /^Add 20/).waitFor();

    await storeKey(page, oldKey, "/runs");
    await page.getByRole("link", { name: "Replace your key" }).waitFor();
  });

  it("takes money from an EIP-7702 account, and can be replaced without a wallet", async (t) => {
    const { network } = market;
    const wallet = metaMask({ network, key: await market.newAccount(100_000_000n), batches: true });
    await market.control.setCode({
      address: wallet.address,
      bytecode: concat(["0xef0100", network.deployment.token]),
    });
    const { page } = await visit(t, wallet);
    await storeKey(page, newSpendingKey(), "/runs");
    await openPage(page, url, "Balance");
    await button(page, WALLET).click();
    await button(page, /^Add 20/).click();
    await button(page, "Balance 20.00 dUSD").waitFor();
    await button(page, "Replace key").click();
    const file = await download(page, "Replace without a wallet");
    await page.getByLabel("Open the saved file").setInputFiles(file);
    await button(page, "Move 20.00 dUSD to your key").click();
    await button(page, "Balance 20.00 dUSD").waitFor();
    assert.equal(await balanceOf(await keyIn(file)), 20_000_000n);
  });
});
