/** An owner manages a real daemon from Chromium. */

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { it } from "node:test";
import { formatCost } from "@dekuper/protocol";
import type { Page } from "playwright-core";
import { privateKeyToAccount } from "viem/accounts";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { killDaemon, passTime } from "../../../test/kit/faults.ts";
import { TestMarket } from "../../../test/kit/market.ts";
import { HOLD } from "../../../test/kit/tasks.ts";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { panelOf } from "../form-page.ts";
import { button, field, openDraft, openPage } from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";

/** Makes the RPC tell this page that an address has code. */
async function pretendContract(page: Page, rpcUrl: string, address: string): Promise<void> {
  await page.route(rpcUrl, async (route) => {
    const asked = [route.request().postDataJSON()]
      .flat()
      .find((call) => call?.method === "eth_getCode" && call.params[0] === address);
    if (asked === undefined) return route.fallback();
    const response = await route.fetch();
    const json = await response.json();
    [json].flat().find(({ id }) => id === asked.id).result = "0x00";
    await route.fulfill({ response, json });
  });
}

it("the provider's console", async (t) => {
  await using stack = new AsyncDisposableStack();
  const fixture = stack.use(await TestMarket.open({ mode: "light", providers: 1 }));
  const { user } = fixture;
  const { market } = fixture.session;
  const { network } = fixture.record;
  const provider = fixture.provider(0);
  const node = provider.operator.address;
  // The app of a light market offers only the test account, and this owner has a wallet.
  const { url } = stack.adopt(
    await serveDapp({ ...network, light: undefined, providers: undefined, burnerKey: undefined }),
    (app) => app.stop(),
  );
  const profile = await newProfile(stack.use(await launchHeadlessShell()));
  const errors: string[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error().message));
  const prompts = await injectWallet(profile, { network, key: provider.owner.privateKey, batches: false });
  const page = await profile.newPage();
  const panel = page.getByRole("article", { name: provider.name });
  const shows = (text: string | RegExp): Promise<void> => panel.getByText(text, { exact: true }).waitFor();
  const look = (name: string): Promise<void> =>
    t.test(`looks right: ${name}`, () => looksRight(page, `console-${name}`));
  const onNode = (...args: string[]): Promise<string> =>
    user.run("node", ...args, "--config", join(provider.nodeDir, "node.yaml"));
  const task = user.task("job", `echo begun; ${HOLD}`, { gpu: 2 });
  const run = user.start("run", task, "--yes");

  await t.test("finds the owner by a node's address", async () => {
    await page.goto(`${url}/provide`);
    await field(page, "Owner's address").fill(node);
    await shows("Online");
    assert.equal(await button(page, /^(Retire|Open the console)$/).count(), 0);
    await button(page, /^Browser wallet/).click();
    await shows("Lost this node, or don't recognise it?");
    assert.equal(await button(page, "Retire").count(), 0);
    await panel.locator("summary").click();
    await button(page, "Retire").waitFor();
  });

  await t.test("shows neither the address nor the advice of a node until the owner confirms it", async () => {
    await field(page, "Your node's address").fill(node.slice(0, -1));
    await page.getByText("No unconfirmed node of this owner has that address.").waitFor();
    await shows("Unconfirmed");
    assert.doesNotMatch(await panel.innerText(), /0x|Gas for/);
    assert.equal(await button(page, "Open the console").count(), 0);
  });
  await look("unconfirmed");

  await t.test("opens with one signature", async () => {
    await field(page, "Your node's address").fill(`node ${node.toLowerCase()}`);
    await button(page, "Open the console").click();
    await run.until(/^begun$/m);
    for (const text of ["2 rented", "6 free", /^2 × H100/, "Running"]) await shows(text);
    assert.deepEqual(prompts, ["connect", "sign"]);
    for (const name of ["Find your nodes", "Start a node"])
      await page.getByRole("heading", { name }).waitFor({ state: "detached" });
  });

  await t.test("lists the price that the daemon quotes for one GPU, as the command does", async () => {
    user.write({ "one.yaml": "{ template: batch, command: ls, gpu: H100, duration: 1h }" });
    const { ratePerHour } = await user.json<{ ratePerHour: string }>("plan", "one.yaml");
    const price = formatCost(BigInt(ratePerHour), await market.token());
    await panel.getByRole("table", { name: "Machines" }).getByText(price, { exact: true }).waitFor();
    assert.partialDeepStrictEqual(await user.json("gpus"), { gpus: [{ ratePerHour, gpuHour: "2000000" }] });
  });

  await t.test("says what retiring would cut off", async () => {
    await button(page, "Retire").click();
    await shows(/cuts consumers off from 1 running lease\./);
    await button(page, "Retire anyway").waitFor();
    await page.keyboard.press("Escape");
  });

  await t.test("refuses a mistyped price", async () => {
    await button(page, "Change prices").click();
    await field(page, "H100").fill("3,250");
    await button(page, "Sign and apply").click();
    await shows(/expected an amount without a comma/);
  });
  await look("prices");

  await t.test("changes a price, and the next plan shows it", async () => {
    await field(page, "H100").fill("3.25");
    await field(page, "vCPU").fill("0,05");
    await button(page, "Sign and apply").click();
    await shows(/were set in the console/);
    assert.equal((await user.json("plan", task)).ratePerHour, "6550000");
    assert.match(await onNode("price"), /3\.25 an hour for H100.*in the app/s);
    await using tab = await profile.newPage();
    await openDraft(tab, url, { resources: { gpu: 2, cpu: 1 } });
    await panelOf(tab).getByText(/6\.55/).first().waitFor();
  });

  await t.test("stays open during navigation, and drains with a deadline", async () => {
    await openPage(page, url, "Docs");
    await openPage(page, url, "Provide");
    await button(page, "Drain").click();
    await field(page, "Running leases").selectOption("Save and end in 24 hours");
    await button(page, "Sign and drain").click();
    await shows("Draining");
    await shows(/^Current leases save and end on/);
    assert.match(await onNode("status"), /drained for maintenance/);
  });
  await look("draining");

  await t.test("keeps that deadline when its form is signed unchanged", async () => {
    const deadline = () => page.getByText(/^Current leases save and end on/).innerText();
    const before = await deadline();
    await button(page, "Set deadline").click();
    await button(page, "Sign and drain").click();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    assert.match(await onNode("drain"), /will\s+save\s+and\s+end/);
    assert.equal(await deadline(), before);
  });

  await t.test("resumes, returns to the configured prices, and exports what the owner was paid", async () => {
    await button(page, "Resume").click();
    await shows("Online");
    await button(page, "Change prices").click();
    await button(page, "Use the configured prices").click();
    await shows(/come from Helm or node\.yaml\.$/);
    await user.release("job");
    await run.output();
    await shows(/No lease is running/);
    await until("the CSV adds up to the owner's balance", async () => {
      const [download] = await Promise.all([
        page.waitForEvent("download"),
        button(page.getByRole("region", { name: "Earnings and use" }), "Download CSV").click(),
      ]);
      const [header, ...rows] = (await readFile(await download.path(), "utf8")).trim().split("\r\n");
      assert.equal(header, "day,node,name,model,gpu_seconds,earned,fee,token");
      const earned = rows.reduce((sum, row) => sum + Math.round(Number(row.split(",")[5]) * 1e6), 0);
      return BigInt(earned) === (await market.funds(provider.owner.address)).free;
    });
  });

  await t.test("names the cause and the remedy when the node runs out of gas", async () => {
    const [gas, gasPrice] = [21_000n, 2n * (await market.publicClient.getGasPrice())];
    const value = (await market.funds(node)).coin - gas * gasPrice;
    const operator = walletClientOf(network, privateKeyToAccount(provider.operator.privateKey));
    await operator.sendTransaction({
      chain: operator.chain ?? null,
      to: provider.owner.address,
      value,
      gas,
      gasPrice,
    });
    for (const text of ["Degraded", /^No new orders: .*gas/, new RegExp(`[Ss]end .*${node}`)])
      await shows(text);
  });
  await look("degraded");

  await t.test("offers a contract three days, which the daemon refuses if a key signs", async () => {
    await pretendContract(page, network.rpcUrls[0] ?? "", provider.owner.address);
    await page.reload();
    await button(page, /^Open for 3 days/).waitFor();
    await looksRight(page, "console-multisig");
    await button(page, /^Open for 3 days/).click();
    await shows(/expires too late/);
    await page.unrouteAll({ behavior: "wait" });
  });

  await t.test("keeps a node that has been silent for days", async () => {
    await killDaemon(fixture, provider);
    await shows("This browser cannot reach the daemon.");
    await passTime(fixture, 3 * 86_400);
    await page.reload();
    await button(page, "Open the console").click();
    await page.getByText(`leave out ${provider.name}`).waitFor();
    await shows(/^Last announced on/);
  });
  await look("silent");

  await button(page, "Retire").click();
  await look("retire");
  await t.test("retires it without its daemon", async () => {
    await button(page, "Retire permanently").click();
    await shows("Retired");
    assert.equal((await market.node(node)).isRetired, true);
  });
  assert.deepEqual(errors, []);
});
