/**
 * The app's journey on real pods. It visits every page in a market with several models, long names, a failed run and a sweep.
 * `npm run pictures` keeps what it sees.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Locator } from "playwright-core";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { openAppMarket } from "../app-market.ts";
import { looksRight } from "../browser.ts";
import { recomputeBill, untilRead } from "../explorer-pages.ts";
import { chooseStart, setTaskFields, taskOf } from "../form-page.ts";
import { startSimulatedNode } from "../simulated-node.ts";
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
  runDraft,
  stopRun,
  unfold,
  untilRunning,
} from "../task-path.ts";
import { injectWallet } from "../test-wallet.ts";

/** Makes up the curves of a training. */
const CURVES = `awk -v lr="$LR" 'BEGIN { for (step = 10; step <= 2400; step += 10) {
  loss = 0.3 + 2.2 / (1 + step * lr) + 0.07 * rand()
  printf "step %d \\033[32mloss %.4f\\033[0m\\n", step, loss
  printf "{\\"step\\": %d, \\"loss\\": %.4f, \\"accuracy\\": %.4f}\\n", step, loss, 1 - loss / 3 > "metrics.jsonl" } }'`;
const TRAINING = `set -e
${CURVES}
mkdir adapter; seq 300000 > adapter/model.safetensors; echo '{"r": 8, "alpha": 32}' > adapter/config.json
seq 1000 > $CHECKPOINT_DIR/step-$NODE_RANK
trap 'exit 0' TERM; sleep 3600 & wait`;

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { chain, network, providers, url, visitor } = await openAppMarket(
  stack,
  { providers: 2, images: ["busybox", "torch"] },
  [
    { provider: "Halle 4", region: "Halle, DE" },
    { provider: "Fjord Compute", region: "Oslo, NO", rates: { gpuHour: "0.85", vCpuHour: "0.04" } },
  ],
);
// They only fill the list: the runs ask for other models.
for (const [name, gpuModel, gpus, gpuMemoryMiB, gpuHour] of [
  ["Institute for Very Large Language Models", "A100", 8, 81_920, 1_290_000n],
  ["attic", "RTX-4090", 2, 24_564, 340_000n],
] as const) {
  const machines = [
    { gpus, gpuModel, gpuMemoryMiB, vCpus: 64, memoryMiB: 262_144, storageMiB: 2_000_000, count: 1 },
  ];
  stack.adopt(
    await startSimulatedNode(chain, {
      name,
      region: "Lyon, FR",
      machines,
      rates: { gpuHour, vCpuHour: 90_000n },
    }),
    (node) => node.stop(),
  );
}
const user = stack.use(await visitor(240));
const { page, context } = user;
/** Where the result of the first run is unpacked. */
const result = scratchFolder();
await injectWallet(context, { network, key: providers[0]?.owner.privateKey ?? "0x", batches: true });

const shell = page.getByRole("region", { name: "Shell" });
const look = (name: string, inView?: Locator) => looksRight(page, name, { inView });

/** Reaches a control with Tab, and presses Enter. */
async function byKeyboard(control: Locator): Promise<void> {
  await control.click({ trial: true });
  for (let presses = 0; (await control.and(page.locator(":focus")).count()) === 0; presses++) {
    assert.ok(presses < 80, "the keyboard does not get there");
    if ((await page.locator(".cm-content:focus").count()) > 0) await page.keyboard.press("Escape");
    await page.keyboard.press("Tab");
  }
  await page.keyboard.press("Enter");
}

describe("at 390 and 1366 px, light and dark", () => {
  it("GPUs", async () => {
    await page.goto(url);
    await page.getByText("free at 1 provider").nth(3).waitFor();
    await look("gpus", page.getByRole("link", { name: "Use A100" }));
    await page.getByRole("radio", { name: "80 GB+" }).check();
    assert.deepEqual(
      await page
        .getByRole("region", { name: "GPUs on offer" })
        .getByRole("heading", { level: 3 })
        .allInnerTexts(),
      ["A100 80 GB", "H100 80 GB simulated"],
    );
    await byKeyboard(button(page, "A100 80 GB"));
    await look("providers");
  });

  it("New run, whose sample script trains on the GPU that was picked", async () => {
    await byKeyboard(page.getByRole("link", { name: "Use H100" }));
    await chooseStart(page, "Your script");
    await button(page, RUN).click({ trial: true });
    await page.getByText("import torch").waitFor();
    await look("new-run", button(page, RUN));
    await runDraft(page);
    await page.getByText("1 × H100 at Halle 4").waitFor();
    assert.equal(await endOfRun(page), "Succeeded");
    await page.getByText("at step 1,000").waitFor();
    await page.getByText(/ in total, at/).waitFor();
    execFileSync("python3", ["-m", "zipfile", "-e", await download(page, /^Download the result/), result]);
  });

  it("a run that fails, by keyboard", async () => {
    await openPage(page, url, "New run");
    await page.getByText("import torch").waitFor();
    await page.getByLabel("Add files").setInputFiles({
      name: "train.py",
      mimeType: "text/plain",
      buffer: Buffer.from("__import__('timm')\n"),
    });
    await page.getByText("__import__('timm')").waitFor();
    await setTaskFields(page, { name: "Vision transformer on all of ImageNet, second attempt" });
    await byKeyboard(button(page, RUN));
    assert.equal(await endOfRun(page), "Failed");
    await button(page, "Install timm").waitFor();
    await look("failed");
    await byKeyboard(button(page, "Install timm"));
    assert.equal((await taskOf(page)).setup, "pip install timm");
    await unfold(page);
    await page.getByText(/^(No provider fits|At most)/).waitFor(); // only some machines have a way to the Internet
    await look("more-options");
  });

  it("New run from a data file", async () => {
    await openPage(page, url, "New run");
    await chooseStart(page, "Your data");
    await page.getByText("Drop your data here").waitFor();
    await look("your-data");
    await button(page, "Use the sample").click();
    await page.getByText(/^Roughly .* dUSD, for/).waitFor();
    await look("sample-data", button(page, RUN));
  });

  it("a shell in the task's folder", async () => {
    await chooseStart(page, "A shell");
    await page.getByText("A terminal, until you stop the run").waitFor();
    await runDraft(page);
    await shell.getByText("Waiting for the setup").waitFor();
    await shell.getByRole("textbox").pressSequentially("echo in=$PWD\n");
    await shell.getByText("in=/input").waitFor();
    assert.equal(await stopRun(page), "Stopped");
  });

  it("the GPU and memory that a pod reports, and an order that waits for its machine", async () => {
    await orderRun(page, url, {
      name: "tokenize",
      script: "trap 'exit 0' TERM; sleep 3600 & wait",
      resources: { gpu: "L40S", duration: "2h" },
    });
    await page.getByText(/GPU \d+ %/).waitFor();
    await openTab(page, "Charts");
    for (const name of ["GPU load, %, by minute", "Memory, GB, by minute"])
      await page.getByRole("slider", { name, exact: true }).waitFor();
    await openDraft(page, url, { name: "evaluate", resources: { gpu: "4x L40S" }, rate: 9 });
    await button(page, /^Wait/).click();
    await page.getByText("Waiting for a free machine").waitFor();
    await look("order");
    await button(page, "Cancel").click();
    await page.getByText("Nothing was ordered").waitFor();
  });

  it("My runs, with a sweep whose best run is first", async () => {
    await openDraft(page, url, { name: "learning-rate", script: CURVES, resources: { gpu: "H100" } });
    await unfold(page);
    await field(page, "Sweep").fill("LR=1e-3,1e-2,3e-3");
    await button(page, /^Run all 3/).click();
    const sweep = page.getByRole("article", { name: "learning-rate", exact: true });
    await sweep.filter({ hasText: /Sweep of 3 runs.*Succeeded.*Best: LR=1e-2/ }).waitFor();
    await byKeyboard(button(sweep, "Show runs"));
    await sweep.getByRole("checkbox").check();
    await page.getByRole("figure").first().getByRole("listitem").nth(2).waitFor();
    assert.deepEqual(
      await page.getByRole("link", { name: /rate-\d/ }).allInnerTexts(),
      [2, 3, 1].map((trial) => `learning-rate-${trial}`),
    );
    await look("runs");
    await button(sweep, "Hide runs").waitFor();
  });

  it("a run at two providers, and its tabs", async () => {
    await openDraft(page, url, {
      name: "llama-lora",
      script: TRAINING,
      env: { LR: 0.006 },
      providers: 2,
      resources: { gpu: "2x H100 or L40S", duration: "6h" },
    });
    await runDraft(page);
    await untilRunning(page);
    for (const [tab, sign] of [
      ["Charts", "accuracy"],
      ["Log", "480 lines"],
      ["Files", "adapter/"],
      ["Details", "Each worker"],
      ["Shell", "/input"],
      ["Overview", "at step 2,400"],
    ] as const) {
      await openTab(page, tab);
      await page.getByText(sign).first().waitFor();
      if (tab === "Files")
        for (const name of ["adapter/", "config.json"]) await byKeyboard(button(page, name));
      if (tab === "Shell") {
        await page.getByRole("combobox", { name: "Worker" }).selectOption("worker-1");
        await shell.getByText("/input").first().waitFor();
        await shell.getByRole("textbox").pressSequentially("echo rank=$NODE_RANK\n");
        await shell.getByText("rank=1").waitFor();
      }
      await look(`run-${tab.toLowerCase()}`, button(page, "Stop"));
    }
    await page.getByText("4 × H100 or L40S").waitFor();
    await page.getByText(/ms round trip|^Connected$/).waitFor();
    for (const name of ["Extend", "Show the price", PAY]) await button(page, name).click();
    await page.getByText(/^Ends in 6h \d+m/).waitFor();
    assert.deepEqual(
      (await user.runs())[0]?.leases.map(({ extendedSeconds }) => extendedSeconds),
      [3600, 3600],
    );
    await byKeyboard(button(page, "Stop"));
    await byKeyboard(button(page, "Stop and save"));
    assert.equal(await endOfRun(page), "Stopped");
  });

  it("Provide, where an owner withdraws", async () => {
    await openPage(page, url, "Provide");
    await page.getByText("Today's prices").waitFor();
    await look("provide");
    await field(page, "Owner's address").fill(providers[0]?.owner.address ?? "");
    await page.getByText("Reachable from browsers").waitFor();
    await page.getByText(/^Earned today(?!0\.00 )\d/).waitFor();
    await look("provide-nodes");
    await button(page, /^Browser wallet/).click();
    await button(page, "Withdraw").click();
    await page.getByText("Withdrawn.").waitFor();
    assert.ok((await chain.deployer.market.funds(providers[0]?.owner.address ?? "0x")).tokens > 0n);
  });

  it("Network, the first run's bill and model, and Verify", async () => {
    await openPage(page, url, "Network");
    await untilRead(page);
    await look("network");
    const { taskId, paid } = (await user.runs()).at(-1) ?? assert.fail("nothing was ordered");
    await page.getByRole("table", { name: "Tasks" }).getByTitle(taskId).click();
    await page.getByText("Signed result recorded").waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /train\.py|model\.pt/);
    assert.equal(await recomputeBill(page), paid);
    const model = join(result, "output", "model.pt");
    const verify = (): Promise<void> =>
      page.getByLabel("Choose files").setInputFiles([model, join(result, "receipt.json")]);
    await verify();
    assert.match(await page.getByText(/^Verifi(ed:|cation failed)/).innerText(), /^Verified: 1 file/);
    await look("task");
    await button(page, "Start over").click();
    appendFileSync(model, "x");
    await verify();
    await page.getByText("Verification failed.").waitFor();
    await openPage(page, url, "Verify");
    await page.getByRole("heading", { name: "Verify a result" }).waitFor();
    await look("verify");
    await button(page, "Try an example").click();
    await page.getByText(/^Verified:/).waitFor();
    await look("verify-example");
  });

  it("Balance and Docs", async () => {
    await openPage(page, url, "Docs");
    await page.getByRole("region", { name: "This market" }).waitFor();
    await look("docs");
    await field(page, "Search the manual").fill("resume a checkpoint");
    await page.keyboard.press("Enter");
    await page.getByRole("list", { name: "Results" }).getByRole("link").first().waitFor();
    await look("docs-search");
    await button(page, /^Balance /).click();
    await look("balance-panel");
    await page.keyboard.press("Escape");
    await openPage(page, url, "Balance");
    await button(page.getByRole("region", { name: "Statement", exact: true }), "Download CSV").waitFor();
    await look("balance");
  });
});
