import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { until } from "../../../test/kit/until.ts";
import { User } from "../../../test/kit/user.ts";
import { looksRight } from "../browser.ts";
import { button, download, endOfRun, openPage, openTab, PAY, stopRun, untilRunning } from "../task-path.ts";
import type { AppMarket } from "./app-market.ts";

export function testManagedRun({ url, network, providers, visitor }: AppMarket): void {
  it("the app shows a managed run of the command as one run, extends and stops it, and fetches its files", async () => {
    await using user = await visitor(50);
    const { page } = user;
    const command = "echo forty-two > /output/saved.txt; echo saved; sleep 900";
    const resources = { memory: "64Mi", storage: "64Mi", duration: "20m" };
    const folder = scratchFolder({
      "network.json": JSON.stringify(network),
      "task.yaml": JSON.stringify({ name: "night", template: "batch", command, resources, budget: 0.5 }),
    });
    const flags = ["--controller", providers[1]?.operator.address ?? "", "--detach", "--json"];
    await new User({ stateDir: folder, env: { DEKUPER_KEY: user.secret } }).run(
      "run",
      `${folder}/task.yaml`,
      ...flags,
    );
    await openPage(page, url, "My runs");
    await page.getByRole("link", { name: "night" }).click();
    await untilRunning(page);
    await page.getByRole("log").getByText("saved").waitFor();
    await page.getByText("the run's controller moves it to another").waitFor();
    await looksRight(page, "managed-run");
    await button(page, "Extend").click();
    await button(page, "Show the price").click();
    await button(page, PAY).click();
    await page.getByText(/^Ends in 1h \d+m/).waitFor();
    await stopRun(page);
    assert.equal(await endOfRun(page), "Stopped");
    await openTab(page, "Files");
    assert.equal(readFileSync(await download(page, "Download saved.txt"), "utf8"), "forty-two\n");
    await until("the controller's end", async () => (await user.runs())[0]?.state === "completed");
    await openPage(page, url, "My runs");
    await page.getByRole("link", { name: "night" }).waitFor();
    assert.equal(await page.getByText(/managed\./).count(), 0);
  });
}
