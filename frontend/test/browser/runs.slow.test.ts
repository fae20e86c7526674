import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { after, before, it } from "node:test";
import { deriveSpendingKey } from "@dekuper/client";
import type { Browser } from "playwright-core";
import { bytesToHex, type Hex } from "viem";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { startPublicRpc } from "../../../packages/client/test/public-rpc.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { User } from "../../../test/kit/user.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { setTaskFields } from "../form-page.ts";
import { type LocalMarket, startLocalMarket } from "../local-market.ts";
import { type SimulatedNode, startSimulatedNode } from "../simulated-node.ts";
import {
  button,
  endOfRun,
  field,
  openDraft,
  openPage,
  openTab,
  orderRun,
  PAY,
  RUN,
  RUN_PAGE,
  stopRun,
} from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";

const signs = scratchFolder();
/** A line of a script that waits until the test calls `letGo` with this name. */
const holdFor = (name: string) => `until [ -e ${signs}/${name} ]; do sleep 0.2; done`;
const letGo = (name: string) => writeFile(`${signs}/${name}`, "");

const TRAINING = `for step in 1 2; do echo "step $step"; done
${holdFor("training")}
for step in 3 4 5 6; do echo "step $step"; done
echo '{"steps": 6, "accuracy": 0.98}' > /output/metrics.json
`;
/** Each worker prints its rank; the first one measures. */
const TOGETHER = `for step in $(seq 10 30); do
  echo "rank $NODE_RANK at step $step"
  test "$NODE_RANK" != 0 || echo "{\\"step\\": $step, \\"loss\\": 0.$((99 - step))}" >> /output/metrics.jsonl
  test $step != 15 || ${holdFor("together")}
done
exit $((NODE_RANK * 3))
`;
const TOKENS = 1_000_000_000n;

let market: LocalMarket;
let node: SimulatedNode;
let dapp: { url: string; stop(): Promise<void> };
let browser: Browser;

before(async () => {
  [market, browser] = await Promise.all([startLocalMarket(), launchHeadlessShell()]);
  node = await startSimulatedNode(market);
  dapp = await serveDapp(market.network);
});

after(async () => {
  await browser?.close();
  await dapp?.stop();
  await node?.stop();
  await market?.stop();
});

it("one user's runs in a browser, from the first visit to a new key", async (t) => {
  await using context = await newProfile(browser, { viewport: { width: 1280, height: 900 } });
  const key = await market.newAccount(TOKENS);
  const windows = await injectWallet(context, { network: market.network, key, batches: true });
  const page = await context.newPage();
  const errors: string[] = [];
  page.on("pageerror", (error) => errors.push(error.message));

  await t.test("shows a provider that is online, with its price", async () => {
    await page.goto(dapp.url);
    await button(page, "No GPU").click();
    const card = page.getByRole("article", { name: "simulated.farm" });
    await card.getByText("Online", { exact: true }).waitFor();
    assert.match(await card.innerText(), /16 vCPUs.*0\.05 dUSD an hour\s+for 1 vCPU/s);
  });

  await t.test("opens four wallet windows for the first run where the wallet takes batches", async () => {
    await orderRun(page, dapp.url, { name: "four-windows", script: TRAINING, wallet: "Browser wallet" });
    assert.deepEqual(windows, ["connect", "sign", "sign", "batch"]);
  });

  await t.test("goes on with the log after a reload in the middle of the run", async () => {
    await page.getByRole("log").getByText("step 2").waitFor();
    await page.reload();
    await page.getByRole("log").getByText("step 1").waitFor();
    await letGo("training");
    assert.equal(await endOfRun(page), "Succeeded");
  });

  await t.test(
    "shows the files of a finished run, with its metrics as a table, also after a reload",
    async () => {
      await openTab(page, "Files");
      await page.getByText("accuracy").waitFor();
      await page.reload();
      await page.getByText("accuracy").waitFor();
      await openTab(page, "Log");
      assert.match(
        await page.getByRole("log").filter({ hasText: "step 6" }).innerText(),
        /step 1\n.*step 6/s,
      );
    },
  );

  await t.test("shows the last lines of a failed run, and brings its script back to be fixed", async () => {
    const script = "echo reading\ncat /input/absent.csv\n";
    await orderRun(page, dapp.url, { name: "missing-file", script });
    assert.equal(await endOfRun(page), "Failed");
    const lines = page.getByRole("alert", { name: "Last lines of the log" });
    assert.match(await lines.filter({ hasText: "such" }).innerText(), /reading\n.*absent\.csv: No such file/);
    await page.getByRole("button", { name: "Fix and run again" }).click();
    await page.waitForURL(/\/submit$/);
    assert.equal(await field(page, "Command").inputValue(), script);
  });

  await t.test("shows each worker with its log, the loss as a chart, and when one was lost", async () => {
    await orderRun(page, dapp.url, { name: "together", script: TOGETHER, workers: 2 });
    await page.getByRole("log").getByText("1 | rank 1 at step 11").waitFor();
    const loss = page.getByRole("slider", { name: "loss, by step" });
    await loss.waitFor();
    await page.getByRole("heading", { name: /^Running for/ }).waitFor();
    await page.getByRole("radio", { name: /^worker-1 Running/ }).check();
    assert.doesNotMatch(await page.getByRole("log").innerText(), /rank 0/);
    await node.loseWorker(1, page.getByText("worker-1 was lost. Another one takes its place.").waitFor());
    await page.getByText("Attempt 2 began: all workers start again.").waitFor();
    await looksRight(page, "workers");
    await letGo("together");
    assert.equal(await endOfRun(page), "Failed");
    await page.getByText("The command failed with exit code 3.").waitFor();
    const lines = page.getByRole("alert", { name: "Last lines of the log" });
    assert.match(await lines.filter({ hasText: "step 30" }).innerText(), /^worker-1:\n.*rank 1 at step 30$/s);
    await loss.press("Home");
    assert.equal(await loss.getAttribute("aria-valuetext"), "0.89 at step 10");
  });

  await t.test("stops a run and keeps what it wrote", async () => {
    await orderRun(page, dapp.url, {
      name: "too-slow",
      script: "echo half > /output/half.txt\necho written\nsleep 3600\n",
    });
    await page.getByRole("log").getByText("written").waitFor();
    await page.getByRole("heading", { name: /^Running for/ }).waitFor();
    assert.equal(await stopRun(page), "Stopped");
    await page.getByText("The run was stopped in the app.").waitFor();
    await openTab(page, "Files");
    await page.getByRole("button", { name: "Download half.txt" }).waitFor();
  });

  await t.test("shows the command before the order, and that the balance ends first", async () => {
    await openPage(page, dapp.url, "New run");
    await field(page, "Command").fill("echo training\nsleep 3600\n");
    const limit = page.getByLabel("Stop after", { exact: true });
    await limit.fill("29d");
    const price = page.getByRole("region", { name: "Machine and price" });
    await price.getByRole("figure").getByText("echo training").waitFor();
    await price.getByText(/^Your balance runs out in/).waitFor();
    await looksRight(page, "warnings");
  });

  await t.test(
    "starts a run by Enter on its button but not in a field, and its page repeats that the balance is short",
    async () => {
      await page.goto(`${dapp.url}/submit`);
      await button(page, RUN).click({ trial: true });
      await field(page, "Stop after").press("Enter");
      await setTaskFields(page, { name: "by-keyboard" });
      await button(page, RUN).click({ trial: true });
      await button(page, RUN).press("Enter");
      await page.waitForURL(/\/runs\/0x/);
      await page.getByRole("heading", { name: /^Running for/ }).waitFor();
      await page.getByText(/^Your balance runs out in/).waitFor();
      assert.doesNotMatch(await page.getByRole("main").innerText(), /Ends in 28d/);
    },
  );

  await t.test("lists all runs with their names and endings", async () => {
    await page.getByRole("link", { name: "My runs" }).click();
    for (const [name, ending] of [
      ["four-windows", "Succeeded"],
      ["missing-file", "Failed"],
      ["together", "Failed"],
      ["too-slow", "Stopped"],
    ] as const)
      await page.getByRole("article", { name }).getByText(ending, { exact: true }).waitFor();
    assert.equal(await page.getByRole("article").count(), 5);
  });

  await t.test("explains every payment in the statement, and gives it as CSV and JSON", async () => {
    await page.goto(`${dapp.url}/account`);
    await page.getByRole("listitem").filter({ hasText: /^Paid/ }).first().waitFor();
    for (const [format, spent] of [
      ["CSV", /,spent,/g],
      ["JSON", /"kind": "spent"/g],
    ] as const) {
      const download = page.waitForEvent("download");
      await button(
        page.getByRole("region", { name: "Statement", exact: true }),
        `Download ${format}`,
      ).click();
      assert.equal((await readFile(await (await download).path(), "utf8")).match(spent)?.length, 4);
    }
  });

  await t.test("withdraws the balance and opens no other wallet window after the first run", async () => {
    await page.getByLabel("Amount to withdraw").fill("5");
    await button(page, "Review withdrawal").click();
    await button(page, "Withdraw 5.00 dUSD").click();
    await page.getByText("Withdrawn.").waitFor();
    assert.deepEqual(windows, ["connect", "sign", "sign", "batch"]);
  });

  await t.test(
    "shows the map of a run at two providers, which the command has ordered with the saved key",
    async (t) => {
      const other = await startSimulatedNode(market, { name: "Halle 4" });
      t.after(() => other.stop());
      const stateDir = scratchFolder({
        "network.json": JSON.stringify(market.network),
        "pair.yaml":
          "template: batch\ncommand: echo $((6 * 7)) begun; sleep 3600\nproviders: 2\nworkers: 4\nduration: 10m\n",
      });
      const download = page.waitForEvent("download");
      await page.getByRole("button", { name: "Save key as a file" }).click();
      const env = { DEKUPER_KEY: await (await download).path() };
      const run = new User({ stateDir, env }).start(
        "run",
        `${stateDir}/pair.yaml`,
        "--trust",
        "anyone",
        "--to",
        `${stateDir}/to`,
      );
      t.after(() => run.child.kill("SIGKILL"));
      t.after(() => page.goto(`${dapp.url}/account`));
      await run.until(/42 begun/); // the command prints the script too, before it orders
      await page.goto(`${dapp.url}/runs`);
      await page.getByRole("link", { name: "pair" }).press("Enter"); // a click may miss while the page loads
      await page.getByText(/MiB\/s, 50 ms round trip$/).waitFor();
      await page.getByText(/^Last exchange .* ago$/).waitFor();
      await looksRight(page, "map");
    },
  );

  await t.test("gives the same key at the second sign-in, with the same runs", async () => {
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByRole("main").getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Browser wallet" }).click();
    await page.getByRole("button", { name: "Sign out" }).waitFor();
    await page.goto(`${dapp.url}/runs`);
    await page.getByText("four-windows").waitFor();
  });

  await t.test(
    "replaces the key, which still stops its run, and finds both keys at the next sign-in",
    async () => {
      const move = page.getByRole("button", { name: /^Move .* to your key$/ });
      await openPage(page, dapp.url, "Balance");
      await button(page, "Replace key").click();
      await page.getByRole("button", { name: "Browser wallet" }).last().click();
      await page.getByText("If somebody may have your key").waitFor({ state: "detached" });
      await move.click(); // `by-keyboard` needs the whole balance
      await page.getByText(/^It keeps .* for its running tasks/).waitFor();
      await looksRight(page, "former-key");

      await openPage(page, dapp.url, "My runs");
      await page.getByRole("link", { name: "by-keyboard" }).press("Enter");
      assert.equal(await stopRun(page), "Stopped");
      await openPage(page, dapp.url, "Balance");
      await move.click();
      await page.getByText(/^Balance: [1-9]/).waitFor();

      await button(page, "Sign out").click();
      await page.getByRole("main").getByRole("button", { name: "Sign in" }).click();
      await page.getByRole("dialog").getByRole("button", { name: "Browser wallet" }).click();
      await page.getByText(/^Balance: [1-9]/).waitFor();
      await page.getByText(/^Former key/).waitFor();
    },
  );

  await t.test("throws nothing on any page", () => {
    assert.deepEqual(errors, []);
  });
});

/** Opens the sign-in dialog in a new browser with a wallet. */
async function visitor(key: Hex, url: string) {
  const profile = await newProfile(browser);
  await injectWallet(profile, { network: market.network, key, batches: true });
  const page = await profile.newPage();
  await page.goto(`${url}/account`);
  await page.getByRole("main").getByRole("button", { name: "Sign in" }).click();
  return { page, dialog: page.getByRole("dialog"), [Symbol.asyncDispose]: () => profile.close() };
}

it("opens an account of release 0.1.0, and reads its payments from a chosen day behind a public RPC", async (t) => {
  const { key, market: payer } = await market.account({ wallet: 7 });
  const released = await deriveSpendingKey(
    walletClientOf(market.network, key.account),
    market.network.deployment,
  );
  await payer.deposit(7_000_000n, { to: released.account.address });
  const rpc = await startPublicRpc(t, market.rpcUrl, { logBlocks: 10 });
  const site = await serveDapp({ ...market.network, rpcUrls: [rpc.url] });
  t.after(() => site.stop());
  await using user = await visitor(bytesToHex(key.reveal()), site.url);
  const { page, dialog } = user;
  await dialog.getByText("Cannot find your account?").click();
  await dialog.getByLabel("My wallet has an account from Dekuper 0.1.0").check();
  await looksRight(page, "sign-in");
  await dialog.getByRole("button", { name: "Browser wallet" }).click();
  await dialog.waitFor({ state: "hidden" });
  await page.getByText("Balance: 7.00 dUSD").waitFor();
  await page.getByLabel("Payments since").fill("2020-01-01");
  await page.getByRole("button", { name: "Show payments" }).click();
  await page.getByText("+7.00 dUSD").waitFor();
  await looksRight(page, "statement-period");
});

it("opens five wallet windows where the wallet takes no batches, and asks again if the price rises meanwhile", async (t) => {
  const rates = { gpuHour: 0n, vCpuHour: 10_000n };
  const cheap = await startSimulatedNode(market, { name: "cheap", rates });
  t.after(() => cheap.stop());
  t.after(() => market.deployer.market.retire(cheap.address));
  await using fresh = await newProfile(browser, { viewport: { width: 390, height: 844 }, hasTouch: true });
  const opened = await injectWallet(fresh, {
    network: market.network,
    key: await market.newAccount(TOKENS),
    batches: false,
  });
  const page = await fresh.newPage();
  await openDraft(page, dapp.url, {});
  await page.getByRole("button", { name: /^Run for 0\.01/ }).click();
  rates.vCpuHour = 30_000n;
  await page.getByRole("dialog").getByRole("button", { name: "Browser wallet" }).click();
  await page.getByText(/^Run for 0\.03/).waitFor();
  await page.getByRole("button", { name: /^Add 20/ }).click();
  await page.getByRole("dialog", { name: "Order at this price?" }).getByText("0.03 dUSD").waitFor();
  await button(page, PAY).click();
  await page.waitForURL(RUN_PAGE);
  assert.deepEqual(opened, ["connect", "sign", "sign", "sign", "transaction"]);
});
