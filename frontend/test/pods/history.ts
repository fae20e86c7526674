import assert from "node:assert/strict";
import { it } from "node:test";
import { openTab, orderRun, stopRun } from "../task-path.ts";
import type { AppMarket } from "./app-market.ts";

export function testHistory({ url, visitor }: AppMarket): void {
  it("another browser shows the settings of an ended run, and the GPU and memory that its pod has reported", async () => {
    await using user = await visitor(50);
    const script = "trap 'exit 0' TERM; sleep 900 & wait";
    await orderRun(user.page, url, { script, env: { LR: "3e-4" }, resources: { gpu: "H100" } });
    await user.page.getByText(/GPU \d+ %/).waitFor();
    await stopRun(user.page);
    await using other = await visitor(user.secret);
    const { page } = other;
    await page.goto(`${user.page.url()}?tab=charts`);
    await page.getByText(/^1 × H100/).waitFor();
    for (const name of ["GPU load, %, by minute", "Memory, GB, by minute"])
      await page.getByRole("slider", { name, exact: true }).waitFor();
    await openTab(page, "Details");
    await page.getByRole("heading", { name: "Variables" }).waitFor();
    assert.match(await page.getByRole("main").innerText(), /LR\s+3e-4/);
  });
}
