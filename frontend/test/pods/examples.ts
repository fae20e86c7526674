import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { chooseStart, setTaskFields } from "../form-page.ts";
import { button, endOfRun, openTab, runDraft, stopRun } from "../task-path.ts";
import type { AppMarket } from "./app-market.ts";

export function describeExamples({ url, visitor }: AppMarket): void {
  describe("the form", () => {
    it("trains one model at two providers, from the folder of an example", async () => {
      await using user = await visitor(20);
      const { page } = user;
      await page.goto(`${url}/submit?start=script`);
      await page
        .getByLabel("Add a folder")
        .setInputFiles(join(import.meta.dirname, "../../../examples/train-across"));
      await page.getByRole("button", { name: "Remove train-across" }).waitFor();
      await setTaskFields(page, { workers: 2 });
      await page.getByText(/^2 workers at 2 providers/).waitFor();
      await runDraft(page);
      assert.equal(await endOfRun(page), "Succeeded");
      await openTab(page, "Files");
      await button(page, /^Download .*model\.pt$/)
        .first()
        .waitFor();
    });

    it("opens a terminal in the task's folder", async () => {
      await using user = await visitor(20);
      const { page } = user;
      await page.goto(`${url}/submit`);
      await chooseStart(page, "A shell");
      await page.getByText("A terminal, until you stop the run").waitFor();
      await runDraft(page);
      const shell = page.getByRole("region", { name: "Shell" });
      await shell.getByText("Waiting for the setup").waitFor();
      await shell.getByRole("textbox").pressSequentially("echo in=$PWD\n");
      await shell.getByText("in=/input").waitFor();
      assert.equal(await stopRun(page), "Stopped");
    });
  });
}
