import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { readKeyFile } from "@dekuper/client";
import { parseEther } from "viem";
import { mint } from "../../../packages/client/test/chain.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { User } from "../../../test/kit/user.ts";
import { chooseStart, setTaskFields } from "../form-page.ts";
import {
  button,
  download,
  endOfRun,
  field,
  openDraft,
  openPage,
  openTab,
  orderRun,
  PAY,
  RUN,
  RUN_PAGE,
  runDraft,
  stopRun,
  untilRunning,
} from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";
import type { AppMarket } from "./app-market.ts";

const LASTING = { script: "trap 'exit 0' TERM; echo begun; sleep 1800 & wait" };

export function describeOrders({ chain, network, url, visitor }: AppMarket): void {
  describe("ordering", () => {
    it("leads from Use to one GPU of that model and a chart with four wallet windows, and to the next run by its price", async () => {
      await using user = await visitor();
      const { page } = user;
      const windows = await injectWallet(user.context, { network, key: user.secret, batches: true });
      await page.goto(url);
      await page.getByRole("link", { name: "Use L40S" }).click();
      await chooseStart(page, "Your script");
      await runDraft(page, "Browser wallet");
      await page.getByText("1 × L40S at Oslo").waitFor();
      assert.equal(await endOfRun(page), "Succeeded");
      await page.getByText("at step 1,000").waitFor();
      await page.getByText(/ in total, at/).waitFor();
      const first = page.url();
      await button(page, "Run again").click();
      await button(page, PAY).click();
      await page.waitForURL(({ href }) => href !== first && RUN_PAGE.test(href));
      assert.equal(await endOfRun(page), "Succeeded");
      assert.deepEqual(windows, ["connect", "sign", "sign", "batch"]);
    });

    for (const step of ["preparing", "before the transaction", "after the transaction"])
      it(`makes one order if the page is reloaded ${step.replace("prep", "while prep")}`, async () => {
        await using user = await visitor(20);
        const { page } = user;
        const sending = Promise.withResolvers<void>();
        let isCut = step === "preparing";
        await page.route(`${chain.rpcUrl}/**`, async (route) => {
          if (isCut || !route.request().postData()?.includes("eth_sendRawTransaction"))
            return route.continue();
          isCut = true;
          if (step === "after the transaction") await route.fetch();
          sending.resolve();
        });
        await openDraft(page, url, LASTING);
        await button(page, RUN).click();
        await (step === "preparing" ? page.waitForURL(/\/runs\//) : sending.promise);
        await page.reload();
        await untilRunning(page);
        assert.deepEqual(
          (await user.runs()).map(({ taskId }) => `${url}/runs/${taskId}`),
          [page.url()],
        );
        await stopRun(page);
      });

    it("makes one order of clicks in two tabs, and asks before another run of that name", async () => {
      await using user = await visitor(20);
      const { page } = user;
      const tabs = [page, await user.context.newPage()];
      for (const tab of tabs) await openDraft(tab, url, LASTING);
      for (const tab of tabs) await button(tab, RUN).click({ trial: true });
      await Promise.all(tabs.map((tab) => button(tab, RUN).dblclick()));
      await Promise.all(tabs.map(untilRunning));
      const pages = (await user.runs()).map(({ taskId }) => `${url}/runs/${taskId}`);
      for (const tab of tabs) assert.deepEqual([tab.url()], pages);
      await tabs[1]?.close();
      await openDraft(page, url, { script: "echo changed" });
      await button(page, RUN).click();
      await button(page, "Stop it, and run this").click();
      assert.equal(await endOfRun(page), "Succeeded");
      assert.deepEqual(
        (await user.runs()).slice(1).map(({ state }) => state),
        ["completed"],
      );
    });

    it("says in the form and on the run that money for an hour does not last a day", async () => {
      await using user = await visitor(3);
      const { page } = user;
      const short = page.getByText(/^Your balance runs out in 1h \d+m\./);
      await openDraft(page, url, { ...LASTING, resources: { gpu: "H100", duration: "24h" } });
      await short.waitFor();
      await runDraft(page);
      await untilRunning(page);
      await short.waitFor();
      assert.doesNotMatch(await page.getByRole("main").innerText(), /23h/);
      await stopRun(page);
    });

    it("starts at two providers from the form, with a shell in a worker of the second, and more time", async () => {
      await using user = await visitor(20);
      const { page } = user;
      await openDraft(page, url, { ...LASTING, budget: 0.6 });
      await setTaskFields(page, { providers: 2 });
      await runDraft(page);
      await page.getByText(/ms round trip|^Connected$/).waitFor();
      await openTab(page, "Shell");
      await page.getByRole("combobox", { name: "Worker" }).selectOption("worker-1");
      const shell = page.getByRole("region", { name: "Shell" });
      await shell.getByText("/input").first().waitFor();
      await shell.getByRole("textbox").pressSequentially("echo rank=$NODE_RANK\n");
      await shell.getByText("rank=1").waitFor();
      await button(page, "Extend").click();
      await button(page, "Show the price").click();
      await page.getByText("That is above its budget of 0.60 dUSD.").waitFor();
      await button(page, PAY).click();
      await page.getByText(/^Ends in 1h \d+m/).waitFor();
      assert.deepEqual(
        (await user.runs())[0]?.leases.map(({ extendedSeconds }) => extendedSeconds),
        [3600, 3600],
      );
      await stopRun(page);
    });

    it("shows the GPU of a run from the command, and runs it again", async () => {
      await using user = await visitor(20);
      const { page } = user;
      const folder = scratchFolder({
        "network.json": JSON.stringify(network),
        "elsewhere.yaml":
          "template: batch\ncommand: nvidia-smi -L\ngpu: 2x H100\nmemory: 64Mi\nduration: 10m\n",
      });
      await new User({ stateDir: folder, env: { DEKUPER_KEY: user.secret } }).run(
        "run",
        `${folder}/elsewhere.yaml`,
      );
      await page.goto(`${url}/runs`);
      await page.getByRole("article", { name: "elsewhere" }).getByText("2 × H100").waitFor();
      await button(page, "Run again").click();
      await runDraft(page);
      await page.getByRole("log").getByText("GPU 1: NVIDIA H100").waitFor();
    });

    it("moves money once at a double click", async () => {
      await using user = await visitor(5);
      const { page, market, address } = user;
      await injectWallet(user.context, { network, key: await chain.newAccount(), batches: true });
      await openPage(page, url, "Balance");
      await field(page, "Amount to withdraw").fill("1");
      await field(page, "To").fill(address);
      await button(page, "Review withdrawal").click();
      await button(page, "Withdraw 1.00 dUSD").click({ trial: true });
      await button(page, "Withdraw 1.00 dUSD").evaluate((element) => [1, 2].map(() => element.click()));
      await page.getByText("Withdrawn.").waitFor();
      assert.equal((await market.funds(address)).free, 4_000_000n);
    });

    it("keeps the changes to an opened draft when a link opens another", async () => {
      await using user = await visitor();
      const { page } = user;
      await openDraft(page, url, {});
      await field(page, "Command").fill("echo my work");
      for (const name of ["second", "third"]) await openDraft(page, url, { name });
      await page.reload();
      await page.getByRole("radio", { name: "Previous" }).click();
      await page.getByRole("figure").getByText("echo my work").waitFor();
    });

    it("starts on a phone without a wallet, at a provider of one's choice", async () => {
      await using user = await visitor();
      const { page } = user;
      await page.setViewportSize({ width: 390, height: 844 });
      await openDraft(page, url, {});
      await button(page, "Only this: Oslo").click();
      await button(page, RUN).click();
      const file = await download(page, "Start without a wallet");
      const { address } = readKeyFile(readFileSync(file, "utf8")).account;
      await page.getByLabel("Open the saved file").setInputFiles(file);
      await page.getByText(address).waitFor();
      await mint(network, address, 5);
      await chain.control.setBalance({ address, value: parseEther("0.1") });
      assert.equal(await endOfRun(page), "Succeeded");
      await page.getByText("1 vCPU at Oslo").waitFor();
    });

    it("waits for a busy machine, and orders nothing after Cancel", async () => {
      await using user = await visitor(50);
      const { page } = user;
      const all = { ...LASTING, resources: { gpu: "4x L40S" }, rate: 10 };
      await orderRun(page, url, all);
      await openDraft(page, url, { ...all, name: "waiting" });
      await button(page, "Wait, then run for 10.00 dUSD an hour").click();
      await page.getByText("Waiting for a free machine").waitFor();
      await button(page, "Cancel").click();
      await page.getByText("Nothing was ordered").waitFor();
      await openPage(page, url, "My runs");
      await button(page, "Stop").click();
      await button(page, "Stop and save").click();
      await button(page, "Run again").waitFor();
      assert.equal((await user.runs()).length, 1);
    });
  });
}
