import assert from "node:assert/strict";
import { after, before, describe, it, type TestContext } from "node:test";
import type { Browser } from "playwright-core";
import { bytesToHex } from "viem";
import { newSpendingKey, type SpendingKey } from "../../../packages/client/src/model/keys.ts";
import { openAllowances } from "../../../packages/client/test/allowance-fixture.ts";
import { startPublicRpc } from "../../../packages/client/test/public-rpc.ts";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, looksRight, newProfile, type Page, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { type LocalMarket, startLocalMarket } from "../local-market.ts";
import { button, field } from "../task-path.ts";

const DOLLAR = 1_000_000n;
const stack = new AsyncDisposableStack();
let market: LocalMarket;
let rpc: Awaited<ReturnType<typeof startPublicRpc>>;
let browser: Browser;
let url: string;

before(async () => {
  market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  rpc = await startPublicRpc({ after: (close) => stack.defer(close as () => void) }, market.rpcUrl);
  ({ url } = stack.adopt(await serveDapp({ ...market.network, rpcUrls: [rpc.url] }), (dapp) => dapp.stop()));
  browser = stack.adopt(await launchHeadlessShell(), (open) => open.close());
});
after(() => stack.disposeAsync());

async function visit(t: TestContext, key: SpendingKey): Promise<Page> {
  const profile = await newProfile(browser, signedIn(url, market.network, bytesToHex(key.reveal())));
  t.after(() => profile.close());
  const page = await profile.newPage();
  page.on("dialog", (leaving) => void leaving.accept());
  await page.goto(`${url}/account`);
  return page;
}

/** Cuts the RPC from the page's transaction number `count` on. Resolves once the page has asked for its receipt in vain. */
async function cutAt(count: number, moment: "before" | "after"): Promise<{ restore(): void }> {
  let [broadcasts, failedPolls] = [0, 0];
  rpc.limits.cuts = (calls, at) => {
    const asks = (name: string): boolean => calls.some(({ method }) => method === name);
    if (broadcasts < count) return at === moment && asks("eth_sendRawTransaction") && ++broadcasts === count;
    if (asks("eth_getTransactionReceipt")) failedPolls++;
    return true;
  };
  await until("the page's fourth request for the receipt", () => failedPolls >= 4);
  return { restore: () => delete rpc.limits.cuts };
}

async function reviewWithdrawal(page: Page, amount: string, to: string): Promise<void> {
  await field(page, "Amount to withdraw").fill(amount);
  await page.getByLabel("To", { exact: true }).fill(to);
  await button(page, "Review withdrawal").click();
}

describe("a withdrawal whose answer is lost", () => {
  async function withdrawInOutage(t: TestContext) {
    const { key, market: direct } = await market.account({ balance: 10 });
    const to = newSpendingKey().account.address;
    const page = await visit(t, key);
    await reviewWithdrawal(page, "3,5", to);
    const confirm = button(page.getByRole("dialog"), "Withdraw 3.50 dUSD");
    const [outage] = await Promise.all([cutAt(1, "after"), confirm.click()]);
    return { page, to, confirm, outage, received: async () => (await direct.funds(to)).tokens };
  }

  it("cannot be repeated during the outage, and then ends as a success", async (t) => {
    const { page, outage, received } = await withdrawInOutage(t);
    await page.getByText(/^The withdrawal of 3.5 dUSD to 0x\w+ is not confirmed yet/).waitFor();
    await page
      .getByRole("dialog")
      .getByRole("button", { name: /Withdraw 3.50/ })
      .dispatchEvent("click");
    assert.equal(await page.getByRole("dialog").getByRole("alert").count(), 0);
    outage.restore();
    await page.getByText("Withdrawn.", { exact: true }).waitFor();
    assert.equal(await received(), 3_500_000n);
  });

  it("is followed after a reload, and repeating it pays nothing", async (t) => {
    const { page, to, confirm, outage, received } = await withdrawInOutage(t);
    await page.goto("about:blank");
    outage.restore();
    await page.goto(`${url}/account`);
    await page.getByText(/^The withdrawal of 3.5 dUSD .* but it went through/).waitFor();
    await looksRight(page, "withdrawal-followed");
    await reviewWithdrawal(page, "3.5", to);
    await confirm.click();
    await page.getByText(/so nothing more was sent/).waitFor();
    await looksRight(page, "withdrawal-repeated");
    assert.equal(await received(), 3_500_000n);
  });
});

it("reports a deposit from the test account that a reload has interrupted", async (t) => {
  const { key, address, market: direct } = await market.account();
  const page = await visit(t, key);
  await button(page, /^Local test account/).click();
  await field(page, "Amount to add").fill("7");
  const isPaid = async () => (await direct.funds(address)).free > 0n;
  // The answer to the deposit is lost, and so is every later one.
  rpc.limits.cuts = (_, moment) => moment === "after" && isPaid();
  await button(page, /^Add 7/).click();
  await until("the deposit is mined", isPaid);
  await page.goto("about:blank");
  delete rpc.limits.cuts;
  await page.goto(`${url}/account`);
  await page.getByText(/^The deposit of 7 dUSD .* but it went through/).waitFor();
  await button(page, "Dismiss").click();
  await page.getByText(/^The deposit of 7 dUSD/).waitFor({ state: "detached" });
});

describe("an allowance", () => {
  it("whose gift a reload has interrupted is reported, and gets its money with one click", async (t) => {
    const { key, address, market: direct } = await market.account({ balance: 10 });
    const page = await visit(t, key);
    await button(page, "Give an allowance").click();
    await field(page, "Name").fill("ada");
    await field(page, "Amount to give").fill("4.359639");
    // The allowance is created, and the tokens are withdrawn. The deposit is lost on its way.
    const [outage] = await Promise.all([
      cutAt(3, "before"),
      button(page.getByRole("dialog"), "Give").click(),
    ]);
    await page.goto("about:blank");
    outage.restore();
    await page.goto(`${url}/account`);
    await page
      .getByText("The gift of 4.359639 dUSD to ada was interrupted, and did not go through.")
      .waitFor();
    await looksRight(page, "gift-interrupted");
    await button(page, "Finish the gift").click();
    await page.getByText("4.359639 dUSD left", { exact: true }).waitFor();
    await page.getByText("Gave 4.359639 dUSD to ada").waitFor();
    assert.partialDeepStrictEqual(await direct.funds(address), { free: 5_640_361n, tokens: 0n });
  });

  it("that is closed is offered no money", async (t) => {
    const allowances = openAllowances([(await market.account({ balance: 2 })).key], market);
    const { key } = await allowances.give("ada", DOLLAR);
    await allowances.close("ada");
    const page = await visit(t, key);
    await page.getByText("This key is an allowance that has been closed.").waitFor();
    await looksRight(page, "allowance-closed");
    await button(page, /^Balance 0/).click();
    await page.getByRole("dialog").getByText("Withdraw, payments and key").waitFor();
    assert.equal(
      await page
        .getByText(/Add money|Get play money/)
        .filter({ visible: true })
        .count(),
      0,
    );
  });
});
