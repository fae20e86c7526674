import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { User } from "../../../test/kit/user.ts";
import { root } from "../../../test/lib/run-suite.ts";
import { looksRight } from "../browser.ts";
import { recomputeBill } from "../explorer-pages.ts";
import { button, openPage } from "../task-path.ts";
import type { AppMarket } from "./app-market.ts";

export function testAudit({ network, url, visitor }: AppMarket): void {
  it("a visitor without a wallet finds the sample's task, recomputes its bill, and verifies its model", async () => {
    await using payer = await visitor(20);
    const stateDir = scratchFolder({ "network.json": JSON.stringify(network) });
    const result = join(stateDir, "result");
    const command = new User({ stateDir, env: { DEKUPER_KEY: payer.secret } });
    await command.json("run", join(root, "examples/train-ddp/task.yaml"), "--to", result, "--yes");
    const { taskId } = (await payer.runs())[0] ?? assert.fail("nothing was ordered");

    await using stranger = await visitor();
    const { page } = stranger;
    await page.goto(url);
    await openPage(page, url, "Network");
    await page.getByRole("table", { name: "Tasks" }).getByTitle(taskId).click();
    await page.getByText("Signed result recorded").waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /train-ddp|torchrun|model\.pt/);
    assert.equal(await recomputeBill(page), 20_000_000n - (await payer.market.funds(payer.address)).free);

    const model = join(result, "output", "model.pt");
    const verify = (): Promise<void> =>
      page.getByLabel("Choose files").setInputFiles([model, join(result, "receipt.json")]);
    await verify();
    assert.match(await page.getByText(/^Verifi(ed:|cation failed)/).innerText(), /^Verified: 1 file/);
    await looksRight(page, "explorer-sample");
    await button(page, "Start over").click();
    appendFileSync(model, "x");
    await verify();
    await page.getByText("Verification failed.").waitFor();
  });
}
