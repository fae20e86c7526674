/** What goes on while no page is open: launches, shells, kept machines and managed runs, at real daemons. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, it } from "node:test";
import { stopProcess } from "../../../devnet/market/src/processes.ts";
import { processOf } from "../../../test/kit/faults.ts";
import { until } from "../../../test/kit/until.ts";
import { openAppMarket } from "../app-market.ts";
import { looksRight, type Page } from "../browser.ts";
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
  stopRun,
  unfold,
  untilRunning,
} from "../task-path.ts";
import { testInterruptedLaunches } from "./unattended/launch.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = await openAppMarket(stack, { mode: "light", providers: 3, images: ["busybox", "dekuper"] });
const { fixture, url, providers, browserWith, visitor } = market;

const COUNT_STARTS = 'echo x >> starts; echo "start $(wc -l < starts)"; sleep 900';
const shellOf = (page: Page) => page.getByRole("region", { name: "Shell" });

async function typeInShell(page: Page, line: string, expected: string): Promise<void> {
  await page.getByText("This shell and its jobs keep running").waitFor();
  await shellOf(page).getByRole("textbox").focus();
  await page.keyboard.insertText(line);
  await page.keyboard.press("Enter");
  await shellOf(page).getByText(expected).waitFor();
}

testInterruptedLaunches(market);

it("a run of the form", async (t) => {
  await using user = await visitor(50);
  const { page } = user;
  await orderRun(page, url, { script: COUNT_STARTS });

  await t.test("keeps a shell's job running while the user is away, and reattaches", async () => {
    await openTab(page, "Shell");
    await typeInShell(page, "sh -c 'echo job-$((6*7)); read word; echo got-$word'", "job-42");
    const address = page.url();
    await openTab(page, "My runs");
    await page.goto(address);
    await shellOf(page).getByText("job-42").waitFor();
    await typeInShell(page, "back", "got-back");
    await looksRight(page, "shell-reattached");
    await typeInShell(page, "exit 3", "ended with code 3");
    await button(page, "New shell").click();
    await typeInShell(page, "echo new-$((6*7))", "new-42");
  });

  await t.test("stays if the user declines a move's price, and otherwise moves with its files", async () => {
    await openTab(page, "Overview");
    const askPrice = async (): Promise<void> => {
      await button(page, "Move").click();
      await button(page, "Show the price").click();
      await button(page, PAY).waitFor();
    };
    await askPrice();
    await looksRight(page, "move");
    await page.keyboard.press("Escape");
    await askPrice();
    assert.equal((await user.runs()).length, 1);
    await button(page, PAY).click();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    await page.getByRole("log").getByText("start 2").waitFor();
    assert.equal((await user.runs()).length, 2);
    await page.getByText("Last snapshot:").waitFor();
  });
  await stopRun(page);
});

it("the next run starts on a kept machine once the last result is downloaded, without another order", async () => {
  await using user = await visitor(50);
  const { page } = user;
  const task = (round: string) => ({ script: `echo ${round} | tee /output/round`, keep: "10m" });
  const kept = page.getByText(/^The machine is kept for/);
  await orderRun(page, url, task("first"));
  await kept.waitFor();
  await download(page, /^Download the result/);
  await openDraft(page, url, task("second"));
  for (const name of [RUN, PAY]) await button(page, name).click();
  await page.waitForURL(RUN_PAGE);
  await kept.waitFor();
  assert.equal(await endOfRun(page), "Succeeded");
  await openTab(page, "Files");
  assert.equal(readFileSync(await download(page, "Download round"), "utf8"), "second\n");
  await stopRun(page);
  await until("the end of the lease", async () => (await user.runs())[0]?.state !== "running");
  assert.equal((await user.runs()).length, 1);
});

it("the form launches a managed run, which has a shell and moves, and which another browser extends and stops", async () => {
  await using user = await visitor(500);
  const { page } = user;
  await openDraft(page, url, { name: "night", script: COUNT_STARTS });
  await unfold(page);
  // The form suggests a budget only once it knows the price.
  await button(page, RUN).click({ trial: true });
  await page.getByLabel("Managed: my computer can be off").check();
  assert.ok(Number(await field(page, "Budget").inputValue()) > 0);
  await field(page, "Budget").fill("");
  await page.getByText("A managed run needs a").first().waitFor();
  await field(page, "Controller's disk").fill("1Gi");
  await field(page, "Budget").fill("5");
  await field(page, "Controller's provider").selectOption(providers[2]?.operator.address ?? "");
  await page.getByText("plus a controller at").waitFor();
  await looksRight(page, "managed-form");
  await button(page, RUN).click();
  await page.getByText("provider3 could take the whole budget").waitFor();
  assert.match(
    await page.getByRole("dialog").innerText(),
    /checkpoints\s+1\.0 GiB\s+Controller gas.*\s+[\d.]+ /,
  );
  assert.doesNotMatch(await page.getByRole("dialog").innerText(), /run out of gas|may not cover/);
  await looksRight(page, "managed-price");
  await button(page, PAY).click();
  await page.getByText("You may close this page.").waitFor();
  await page.goto("about:blank");

  await openPage(page, url, "Balance");
  await page.getByText("Gave 5 dUSD to night (managed run)").waitFor();
  assert.equal(await page.getByText(/managed\./).count(), 0);
  await openTab(page, "My runs");
  await page.getByRole("link", { name: "night" }).click();
  await untilRunning(page);
  assert.equal(await page.getByText(/free, lasts/).count(), 0, "a managed run does not draw on the balance");
  await openTab(page, "Shell");
  await typeInShell(page, "echo managed-$((6*7))", "managed-42");
  await openTab(page, "Overview");
  await button(page, "Move").click();
  await button(page, "Move the run").click();
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await page.getByRole("log").getByText("start 2").waitFor();
  await page.close();

  await using elsewhere = await browserWith(user.secret);
  const other = elsewhere.page;
  await other.goto(`${url}/runs`);
  await other.getByRole("link", { name: "night" }).click();
  await untilRunning(other);
  await other.getByText("the run's controller moves it to another").waitFor();
  await looksRight(other, "managed-run");
  for (const name of ["Extend", "Show the price", PAY]) await button(other, name).click();
  await other.getByText(/^Ends in 1h \d+m/).waitFor();

  // Only the launching browser changes a controller's policy, and a blocked provider gets no extension.
  const policy = await page.context().newPage();
  await policy.goto(`${url}/nodes/${providers[0]?.operator.address}`);
  await policy.getByText("1 running").waitFor();
  const unconfirmed = policy.getByText(/confirmed your policy/);
  await Promise.all([unconfirmed.waitFor(), button(policy, "Block").click()]);
  await unconfirmed.waitFor({ state: "detached" });
  await policy.close();

  assert.equal(await stopRun(other), "Stopped");
  await openTab(other, "Files");
  assert.match(readFileSync(await download(other, "Download starts"), "utf8"), /^x\nx\n/);
  await until("the controller's end", async () => (await user.runs())[0]?.state === "completed");
  await openTab(other, "My runs");
  await other.getByRole("link", { name: "night" }).waitFor();
  assert.equal(await other.getByText(/managed\./).count(), 0);
});

// It leaves the first provider switched off.
it("a provider that is switched off is not green, and is stopped with one transaction", async () => {
  await using user = await visitor(20);
  const { page } = user;
  await orderRun(page, url, {
    script: "sleep 1800",
    resources: { gpu: "H100" },
    only: [fixture.provider(0).operator.address],
  });
  await untilRunning(page);
  // After SIGTERM, pages wait two minutes for the daemon. A killed one might be given up before the click.
  await stopProcess(processOf(fixture, fixture.provider(0)));
  const state = page.getByRole("heading", { name: /^No answer for/ });
  assert.equal(await state.getAttribute("data-tone"), "warning");
  await page.getByText("Billing continues.").waitFor();
  const sent = () => user.market.publicClient.getTransactionCount({ address: user.address });
  const before = await sent();
  await button(page, "Stop paying now").first().click();
  await button(page, "Stop without saving").click();
  assert.equal(await endOfRun(page), "Stopped");
  assert.deepEqual([await sent(), (await user.runs()).map(({ state }) => state)], [before + 1, ["stopped"]]);
});
