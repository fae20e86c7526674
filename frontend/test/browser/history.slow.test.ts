/** The command orders these runs, and a browser that has only the key looks at them. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { after, describe, it } from "node:test";
import { connect } from "@dekuper/client/node";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { type Locator, looksRight, type Page } from "../browser.ts";
import { openHistoryMarket } from "../history-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import {
  button,
  download,
  endOfRun,
  openPage,
  openTab,
  orderRun,
  runDraft,
  storedText,
  untilRunning,
} from "../task-path.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { market, url, browserWith, commandWith } = await openHistoryMarket(stack);
const machines = [{ gpus: 4, gpuModel: "A40", vCpus: 16, memoryMiB: 65_536, storageMiB: 512_000, count: 1 }];
const provider = async (
  name: string,
  options: Parameters<typeof startSimulatedNode>[2] = {},
  vCpuHour = 50_000n,
) =>
  stack.adopt(
    await startSimulatedNode(market, { name, machines, rates: { gpuHour: 2_000_000n, vCpuHour } }, options),
    (node) => node.stop(),
  );
const [node, broken] = [await provider("new"), await provider("broken", { isBroken: true }, 40_000n)];
const newKey = async () => (await market.account({ balance: 50 })).key;
const signs = scratchFolder();

/** Makes five steps, from those that `counter` has counted. */
const training = (counter: string) => `set -e
from=$(cat ${counter} 2>/dev/null || echo 0)
for step in $(seq $from $((from + 4))); do echo "step $step/10 loss $((20 - step)).5 acc 0.$step lr $LR"; done
echo $((from + 5)) > ${counter}; echo weights > /output/model.txt`;

const chart = (page: Page, name: string): Locator => page.getByRole("slider", { name });

/** Waits until a chart has so many points, and returns what it reads out at both ends. */
async function endsOf(slider: Locator, points: number): Promise<(string | null)[]> {
  await slider.and(slider.page().locator(`[max="${points - 1}"]`)).waitFor();
  await slider.press("Home");
  const first = await slider.getAttribute("aria-valuetext");
  await slider.press("End");
  return [first, await slider.getAttribute("aria-valuetext")];
}

describe("a run in a browser that has only the key", () => {
  it("has its settings but no secret, the run that it resumes, all curves from step 0, and its GPU's model and history", async () => {
    const key = await newKey();
    const task = {
      name: "gpt-small",
      command: training("$CHECKPOINT_DIR/step"),
      only: [node.address],
      resources: { gpu: 1 },
    };
    const run = commandWith(key, { ...task, env: ["LR=3e-4", "DOOR_PASSWORD"] });
    const first = await run();
    const resumed = await run("--resume", "--env", "LR=1e-4");
    await using user = await browserWith(key);
    const { page } = user;
    await page.goto(`${url}/runs/${resumed.id}`);
    assert.deepEqual(await endsOf(chart(page, "loss, by step"), 10), ["20.5 at step 0", "11.5 at step 9"]);
    await page.getByText("1 × A40").waitFor();
    const origin = page.getByRole("list", { name: "Origin" });
    assert.equal(await origin.getByRole("link").getAttribute("href"), `/runs/${first.id}`);
    await page.getByText(/^The provider deletes the files on [^,]*,[^,]*,[^,]*\.$/).waitFor();
    await page.getByRole("heading", { name: /^Training .* for 2 runs$/ }).waitFor();
    await page.getByRole("table", { name: "Training" }).getByText("$LR: 3e-4 → 1e-4").waitFor();
    await looksRight(page, "resumed");
    await openTab(page, "Charts");
    assert.deepEqual(await endsOf(chart(page, "lr, by step"), 10), ["3e-4 at step 0", "1e-4 at step 9"]);
    await chart(page, "acc, by step").waitFor();
    assert.match(
      (await chart(page, "GPU load, %, by minute").getAttribute("aria-valuetext")) ?? "",
      /^93 at/,
    );
    await chart(page, "GPU memory, GB, by minute").waitFor();
    await openTab(page, "Details");
    await page.getByRole("heading", { name: "Variables" }).waitFor();
    const details = await page.getByRole("main").innerText();
    assert.match(details, /LR\s+1e-4/);
    assert.match(details, /DOOR_PASSWORD\s+hidden/);
    assert.doesNotMatch(details + (await storedText(page)), /sesame/);
    await looksRight(page, "details");

    await openPage(page, url, "My runs");
    await page.getByRole("article").filter({ hasText: "resumed" }).waitFor();
    const ticks = page.getByRole("checkbox", { name: "Compare gpt-small" });
    for (const at of [0, 1]) await ticks.nth(at).check();
    const legend = page.getByRole("region", { name: "Comparison" }).getByRole("listitem");
    for (const label of ["gpt-small, LR=3e-4", "gpt-small, LR=1e-4"]) await legend.getByText(label).waitFor();
  });

  it("has the curves from before its provider was replaced", async () => {
    const key = await newKey();
    const task = {
      name: "replaced",
      command: training(`${signs}/replaced`),
      env: { LR: "0.1" },
      only: [broken.address, node.address],
    };
    await commandWith(key, task)();
    await using user = await browserWith(key);
    const { page } = user;
    await page.goto(`${url}/runs`);
    await page.getByRole("article").filter({ hasText: "Succeeded" }).getByRole("link").click();
    assert.deepEqual(await endsOf(chart(page, "loss, by step"), 10), ["20.5 at step 0", "11.5 at step 9"]);
    await page.getByText("Began at another provider as").waitFor();
  });

  it("stays in its sweep, which sorts by any metric, and whose chart is in view when a low row is ticked", async () => {
    const key = await newKey();
    const command = "for step in 1 2; do echo step $step loss $LR.5 acc 0.$((LR % 3 + 1)); done";
    await commandWith(key, { name: "rates", command, only: [node.address] })("--sweep", "LR=3,1,2");
    await using user = await browserWith(key);
    const { page } = user;
    await page.goto(`${url}/runs`);
    await page
      .getByRole("article", { name: "rates", exact: true })
      .filter({ hasText: /Sweep of 3 runs.*Best: LR=1/ })
      .getByRole("link")
      .click();
    const summary = page.getByRole("region", { name: "Sweep rates" });
    await summary.getByText(/^Total: \d/).waitFor();
    await looksRight(page, "sweep");
    await summary
      .getByRole("row")
      .nth(1)
      .filter({ hasText: /LR=1.*Succeeded.*1\.5/ })
      .getByRole("link")
      .click();
    await page.getByRole("list", { name: "Origin" }).getByText("LR=1").waitFor();
    await page.getByRole("link", { name: "rates", exact: true }).click();
    const trials = page.getByRole("article", { name: /^rates-/ });
    const inOrder = async (...values: number[]): Promise<void> => {
      for (const [at, value] of values.entries()) await trials.nth(at).getByText(`LR=${value}`).waitFor();
    };
    await inOrder(1, 2, 3);
    await page.getByLabel("Sort by").selectOption("acc");
    await inOrder(2, 1, 3);
    await button(page, "Highest first").click();
    await inOrder(3, 1, 2);
    await page.setViewportSize({ width: 1280, height: 480 });
    // The list is below the sweep's table, and has no rows while it is out of view.
    await page.getByLabel("Sort by").evaluate((element) => element.scrollIntoView());
    await trials.last().getByRole("checkbox").check();
    const figure = page.getByRole("region", { name: "Comparison" }).getByRole("figure");
    await figure.getByText("LR=2").waitFor();
    const { y = -1 } = (await figure.boundingBox()) ?? {};
    assert.ok(y > 0 && y < 300, `the chart begins at ${y} px`);
    await trials.first().getByRole("checkbox").press("Space");
    await figure.getByText("LR=3").waitFor();
    await looksRight(page, "comparison", { inView: figure });

    const asked = node.counts.notes;
    await page.reload();
    await inOrder(1, 2, 3);
    assert.equal(node.counts.notes, asked, "each note is asked for once");
  });

  it("shows the members of a task with roles, the lead first, and offers no rerun of one alone", async () => {
    const key = await newKey();
    const roles = {
      trainer: { command: "echo step 1 loss 2.5", resources: { gpu: 1 } },
      evaluator: { command: "echo step 1 loss 0.5; sleep 600", replicas: 2 },
    };
    await commandWith(key, { name: "duo", roles, only: [node.address] })();
    await using user = await browserWith(key);
    const { page } = user;
    await page.goto(`${url}/runs`);
    const row = page.getByRole("article", { name: "duo", exact: true });
    await row
      .filter({ hasText: /3 members.*Succeeded.*2\.5/ })
      .getByRole("link")
      .click();
    const members = page.getByRole("region", { name: "Members of duo" });
    await members
      .getByRole("row")
      .nth(1)
      .filter({ hasText: /trainer.*A40.*Succeeded/ })
      .waitFor();
    assert.deepEqual(await members.getByRole("link").allInnerTexts(), [
      "trainer",
      "evaluator-0",
      "evaluator-1",
    ]);
    await looksRight(page, "roles");
    await members.getByRole("link", { name: "evaluator-1" }).click();
    await page.getByRole("list", { name: "Origin" }).getByText("evaluator-1 is a member of duo").waitFor();
    await page.getByText("A member cannot run alone.").waitFor();
    assert.equal(await button(page, "Run again").count(), 0);
  });

  it("is run again from the list", async () => {
    const key = await newKey();
    await commandWith(key, {
      name: "elsewhere",
      command: "echo $((6 * 7))",
      only: [node.address],
      resources: { gpu: 2 },
    })();
    await using user = await browserWith(key);
    const { page } = user;
    await page.goto(`${url}/runs`);
    await page.getByRole("article", { name: "elsewhere" }).getByText("2 × A40").waitFor();
    await button(page, "Run again").click();
    await runDraft(page);
    await page.getByRole("log").getByText("42").waitFor();
    await page.getByText("2 × A40").waitFor();
  });

  it("is listed and opens if an allowance has ordered it", async () => {
    const key = await newKey();
    await using parent = await connect({ network: market.network, key, stateFolder: scratchFolder() });
    const allowance = await parent.allowances.give("ci", 5_000_000n);
    await commandWith(allowance.key, {
      name: "nightly",
      command: "echo of the allowance",
      only: [node.address],
    })();
    await using user = await browserWith(key);
    const { page } = user;
    await page.goto(`${url}/runs`);
    await page
      .getByRole("article", { name: "nightly" })
      .filter({ hasText: /ci,.*Succeeded/ })
      .getByRole("link")
      .click();
    await page.getByText("Ordered with the allowance ci").waitFor();
    await page.reload();
    await page.getByRole("log").getByText("of the allowance").waitFor();
  });
});

describe("a run that the browser has ordered", () => {
  const held = (name: string) =>
    `${training(`${signs}/${name}`)}\nuntil [ -e ${signs}/${name}.end ]; do sleep 0.2; done`;

  it("names the goal of its log, offers its result first, and shortens that only by a download", async () => {
    await using user = await browserWith(await newKey());
    const { page, context } = user;
    await context.addInitScript("navigator.storage.persist = async () => (window.hasAskedToPersist = true)");
    await orderRun(page, url, { script: held("own"), env: { LR: "0.1" }, only: [node.address] });
    await untilRunning(page);
    const now = Math.floor(Date.now() / 1000);
    const pace = { step: 4, total: 10, at: now, secondsPerStep: 60, longestGap: 60 };
    node.report({ attempts: [{ attempt: 1, from: now - 240, pace }] });
    await page.getByText("step 4 of 10", { exact: true }).waitFor();
    await writeFile(`${signs}/own.end`, "");
    assert.equal(await endOfRun(page), "Succeeded");
    const main = page.getByRole("main").locator("[data-variant=primary]").first();
    await main.getByText(/^Download the result/).waitFor();
    await openTab(page, "Files");
    await page.getByText("This browser keeps a copy.").waitFor();
    assert.equal(await page.evaluate("window.hasAskedToPersist"), true);
    await page.reload();
    const dateIn = async (words: Locator) =>
      Date.parse(/on (.*?M)/.exec(await words.innerText())?.[1]?.replace(/\s/g, " ") ?? "");
    const week = await dateIn(page.getByText(/^The provider deletes the files on .*downloaded\.$/));
    await download(page, /^Download the result/);
    const day = await dateIn(page.getByText(/^The provider deletes the files on .*M\.$/));
    assert.equal(Math.round((week - day) / 86_400_000), 29);
  });

  it("calls the rest of its first minute the minimum, and no ending", async () => {
    const key = await newKey();
    await using user = await browserWith(key);
    const { page } = user;
    await orderRun(page, url, { script: held("short"), env: { LR: "0.1" }, only: [node.address] });
    await untilRunning(page);
    const { startedAt: from = 0 } = node.lastStatus() ?? {};
    node.report({ attempts: [{ attempt: 1, from, to: from + 1 }] });
    await writeFile(`${signs}/short.end`, "");
    await endOfRun(page);
    // On a busy machine, the run may take longer than the minimum.
    const [{ orderedAt = 0, endedAt = 0 } = {}] = await market.deployer.market.runs(key.account.address);
    const rest = endedAt - orderedAt === 60 ? /left of the minimum minute/ : /ending/;
    await openTab(page, "Details");
    await page.getByRole("region", { name: "Goodput" }).getByText(rest).waitFor();
  });
});
