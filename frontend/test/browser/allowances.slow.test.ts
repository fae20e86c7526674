import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { it } from "node:test";
import { readKeyFile } from "@dekuper/client";
import { connect } from "@dekuper/client/node";
import { writeKeyFile } from "../../../packages/client/src/account/key-file.ts";
import { isKeyInUse } from "../../../packages/client/src/account/replaced-key.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { acceptStrangers } from "../../../test/kit/consent.ts";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, field } from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";

it("the Balance page sums by allowance and run, gives and closes allowances, and hands the allowances to a new key", async () => {
  await using cleanup = new AsyncDisposableStack();
  const market = cleanup.adopt(await startLocalMarket(), (one) => one.stop());
  cleanup.adopt(await startSimulatedNode(market), (one) => one.stop());
  const { network } = market;
  const { key: own } = await market.account({ balance: 500 });
  const resources = { memory: "64Mi", storage: "64Mi", duration: "1m" };
  const task = JSON.stringify({ name: "train", template: "batch", command: "true", resources });
  const stateFolder = acceptStrangers(scratchFolder({ "task.yaml": task }), network);
  const parent = cleanup.use(await connect({ network, key: own, stateFolder }));
  const long = "a-name.of_exactly-32-characters0";
  for (const name of ["ci", long]) {
    const { key } = await parent.allowances.give(name, 50_000_000n);
    await using holder = await connect({ network, key, stateFolder });
    await (await holder.run(join(stateFolder, "task.yaml"), { to: join(stateFolder, name) })).result();
  }
  await parent.allowances.close("ci");

  const dapp = cleanup.adopt(await serveDapp(network), (one) => one.stop());
  const browser = cleanup.adopt(await launchHeadlessShell(), (one) => one.close());
  const profile = await newProfile(browser);
  await injectWallet(profile, { network, key: await market.newAccount(), batches: true });
  const page = await profile.newPage();
  await page.goto(`${dapp.url}/account`);
  await page.getByRole("main").getByRole("button", { name: "Sign in" }).click();
  const file = { name: "own.key", mimeType: "text/plain", buffer: Buffer.from(writeKeyFile(own)) };
  await page.getByLabel("Or open a key file").last().setInputFiles(file);
  await page.getByRole("dialog").waitFor({ state: "hidden" }); // the key has money
  const section = (name: string) => page.getByRole("region", { name, exact: true });
  await section("Allowances").getByText(long).waitFor();
  assert.equal(await section("Allowances").getByRole("listitem").count(), 1);
  await section("Spending by allowance").getByText("ci", { exact: true }).waitFor();
  await section("Spending by run").getByText("ci/train").waitFor();
  await looksRight(page, "allowances");
  const saved = async (name: string, within = page.locator("body")): Promise<string> => {
    const download = page.waitForEvent("download");
    await button(within, name).click();
    return readFile(await (await download).path(), "utf8");
  };
  assert.match(
    await saved("Download CSV", section("Spending by run")),
    /^allowance,run,.*\r\na-name.*,train,.*\r\nci,train,/,
  );

  const dialog = page.getByRole("dialog");
  await button(page, "Give an allowance").click();
  await field(page, "Name").fill("Anna B");
  await field(page, "Amount to give").fill("5000");
  await dialog.getByText(/^Use up to 32 lowercase/).waitFor();
  await dialog.getByText(/^Only .* is available/).waitFor();
  await field(page, "Name").fill("anna");
  await field(page, "Amount to give").fill("5");
  await button(dialog, "Give").dblclick();
  const anna = readKeyFile(await saved("Save its key file")).account.address;
  await looksRight(page, "allowance-given");
  await button(dialog, "Close").click();
  await section("Statement").getByText("Gave 5 dUSD to anna").waitFor();
  await button(page, "Top up: anna").click();
  await field(page, "Amount to give").fill("2");
  await button(dialog, "Give").click();
  await dialog.getByText("anna has 7.00 dUSD").waitFor();
  assert.equal((await market.deployer.market.funds(anna)).free, 7_000_000n);
  await button(dialog, "Close").click();
  await button(page, "Close: anna").click();
  await button(dialog, "Close and take the money back").click();
  await dialog.getByText("7.00 dUSD came back").waitFor();
  assert.equal((await market.deployer.market.funds(anna)).free, 0n);
  await button(dialog, "Close").click();

  await button(page, "Replace key").click();
  await page.getByRole("button", { name: "Browser wallet" }).last().click();
  await page.getByText("If somebody may have your key").waitFor({ state: "detached" });
  await page.getByText(/Your former key opens it too/).waitFor();
  await using next = await connect({
    network,
    key: readKeyFile(await saved("Save key as a file")),
    stateFolder,
  });
  assert.equal((await next.allowances.list()).length, 3);
  const { market: thief } = await market.account({ wallet: 1 });
  await thief.deposit(1_000_000n, { to: own.account.address, coin: 10n ** 17n });
  await until("the replaced key's mark", async () => !(await isKeyInUse(thief, own)));
});
