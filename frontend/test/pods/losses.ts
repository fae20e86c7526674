import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { stopProcess } from "../../../devnet/market/src/processes.ts";
import { drain, processOf } from "../../../test/kit/faults.ts";
import {
  button,
  endOfRun,
  field,
  openDraft,
  openPage,
  openTab,
  orderRun,
  runDraft,
  untilRunning,
} from "../task-path.ts";
import type { AppMarket } from "./app-market.ts";

const SAVING = `if [ -e saved.txt ]; then echo "found $(cat saved.txt), \${#TOKEN}"; exit; fi
echo forty-two > saved.txt; sleep 1800`;

/** Ends five steps after it has found a checkpoint. */
const COUNTING = `n=0; last=9999; if [ -e /checkpoint/n ]; then n=$(cat /checkpoint/n); last=$((n+5)); fi
trap 'echo $n > /checkpoint/n; exit 143' TERM
while [ $n -lt $last ]; do n=$((n+1)); echo "step $n"; sleep 1 || true; done`;

/** It leaves the first provider switched off. */
export function describeLosses({ fixture, providers, url, visitor }: AppMarket): void {
  it("an open page moves a run whose provider gives notice, and shows its goodput", async () => {
    await using mover = await visitor(20);
    const { page } = mover;
    const drained = providers[0] ?? assert.fail();
    await orderRun(page, url, { script: COUNTING, resources: { gpu: 1, duration: "30m" } });
    await page.getByRole("log").getByText("step 3", { exact: true }).waitFor();
    await using _ = await drain(drained, "10m");
    await page
      .getByText(/has moved from .*Halle.* to Oslo, with its checkpoint/)
      .first()
      .waitFor();
    await page.getByRole("heading", { name: "Succeeded" }).waitFor();
    await openTab(page, "Details");
    const goodput = page.getByRole("region", { name: "Goodput" });
    await goodput.getByText(/\d+ % of the paid time made new steps/).waitFor();
    await goodput.getByText(/ moving/).waitFor();
  });

  describe("a provider that is switched off", () => {
    it("is not green, is stopped with one transaction, and is replaced once for a run that goes on", async () => {
      await using stopper = await visitor(20);
      await using stayer = await visitor(20);
      await orderRun(stopper.page, url, { script: "sleep 1800", resources: { gpu: "H100" } });
      await untilRunning(stopper.page);
      await openDraft(stayer.page, url, { script: SAVING, env: ["TOKEN"], resources: { gpu: 1 } });
      await field(stayer.page, "TOKEN").fill("a-long-secret");
      await stayer.page.getByText(/Halle.*Gets your files/).waitFor();
      await runDraft(stayer.page);
      const second = await stayer.context.newPage();
      await second.goto(stayer.page.url());
      for (const tab of [stayer.page, second]) {
        await openTab(tab, "Files");
        await tab.getByText("1 file, 10 B").waitFor();
        await openTab(tab, "Overview");
      }
      // After SIGTERM, pages wait two minutes for the daemon. A killed one might be replaced before the click.
      await stopProcess(processOf(fixture, fixture.provider(0)));

      const state = stopper.page.getByRole("heading", { name: /^No answer for/ });
      assert.equal(await state.getAttribute("data-tone"), "warning");
      await stopper.page.getByText("Billing continues.").waitFor();
      const sent = () => stopper.market.publicClient.getTransactionCount({ address: stopper.address });
      const before = await sent();
      await button(stopper.page, "Stop paying now").first().click();
      await button(stopper.page, "Stop without saving").click();
      assert.equal(await endOfRun(stopper.page), "Stopped");
      assert.deepEqual(
        [await sent(), (await stopper.runs()).map(({ state }) => state)],
        [before + 1, ["stopped"]],
      );
      await stopper.page.close();

      await stayer.page.getByRole("log").getByText("found forty-two, 13").waitFor();
      for (const tab of [stayer.page, second])
        await tab.getByRole("heading", { name: "Succeeded" }).waitFor();
      await stayer.page.getByText("Oslo resumes from the saved files.").first().waitFor();
      assert.equal((await stayer.runs()).length, 2);
      await openPage(second, url, "My runs");
      assert.match(await second.getByRole("article").innerText(), /Succeeded.*Oslo/s);
    });
  });
}
