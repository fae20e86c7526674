/** A list that the command has launched, in a browser that has only the key. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { formatMoney } from "@dekuper/protocol";
import { HOLD } from "../../../../test/kit/tasks.ts";
import { until } from "../../../../test/kit/until.ts";
import type { AppMarket } from "../../app-market.ts";
import { looksRight } from "../../browser.ts";
import { button } from "../../task-path.ts";

const FLAGS =
  "--name evals --max-parallel 1 --image busybox --cpu 1 --memory 256Mi --storage 1Gi --wait --detach";
const LINES = ["echo 1 >a", "echo secret >a; exit 1", `echo begun; ${HOLD}`, "echo 4 >a", "echo 5 >a"];

export function testCommandList({ url, visitorWithCommand }: AppMarket): void {
  it("the app shows, stops and deletes every job of the command's list", async (t) => {
    await using visitor = await visitorWithCommand();
    const { page } = visitor;
    const { user, session } = visitor.consumer;
    user.write({ "evals.txt": LINES.join("\n") });
    await user.run("run", "--commands", "evals.txt", ...FLAGS.split(" "));
    await page.goto(`${url}/runs`);
    const row = page.getByRole("article", { name: "evals", exact: true });
    const summary = page.getByRole("region", { name: "List evals" });
    const jobOf = (name: string) => summary.getByRole("row").filter({ hasText: name });
    const own = () => session.dekuper.findGroup("evals");

    await t.test("it counts the jobs that share an order, and those that wait", async () => {
      await row.filter({ hasText: /List of 5 jobs.*1 succeeded, 1 failed, 1 running, 2 waiting/ }).waitFor();
      await row.getByRole("link", { name: "evals", exact: true }).click();
      await jobOf("evals-2").getByText("Failed").waitFor();
      await jobOf("evals-3").getByText("Running", { exact: true }).waitFor();
      await looksRight(page, "list-running");
    });

    await t.test("a later job's page has its own log", async () => {
      await jobOf("evals-3").getByRole("link").click();
      await page.getByText("begun", { exact: true }).first().waitFor();
      await page.goBack();
    });

    await t.test("one Stop ends the running job, and the waiting ones never start", async () => {
      await button(row, "Stop").waitFor();
      await button(summary, "Stop").click();
      await looksRight(page, "list-stop");
      await button(page, "Stop all and save").click();
      await summary.getByText(/^1 succeeded, 1 failed, 3 stopped/).waitFor();
      await until("the end of the list", async () => (await own()).members.every(({ run }) => run.end));
      assert.deepEqual(
        (await own()).members.map(({ run }) => run.end?.kind),
        ["succeeded", "failed", "stopped", "cancelled", "cancelled"],
      );
    });

    await t.test("its costs are the command's", async () => {
      await until("the end of the billing", async () => (await own()).members[2]?.run.state === "completed");
      const { members, cost } = await own();
      await summary.getByText(`Total: ${formatMoney(cost, session.token)}`, { exact: true }).waitFor();
      for (const member of members.slice(0, 3))
        await jobOf(member.run.name).getByText(formatMoney(member.cost, session.token)).waitFor();
    });

    await t.test("its deletion takes every job from the provider", async () => {
      await button(summary, "Delete").click();
      await button(page, "Delete permanently").click();
      await page.getByText("No runs yet").waitFor();
      for (const { run } of (await own()).members.slice(0, 3))
        await assert.rejects(session.dekuper.read(run).status(), /has deleted the run/);
    });
  });
}
