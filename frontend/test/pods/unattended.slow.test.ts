/** What goes on while no page is open: shells and managed runs, on a light market with the real daemon and agent. */
import assert from "node:assert/strict";
import { after, it } from "node:test";
import { until } from "../../../test/kit/until.ts";
import { looksRight, type Page } from "../browser.ts";
import {
  button,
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
import { openAppMarket } from "./app-market.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { url, providers, visitor } = await openAppMarket(
  stack,
  ["Halle", "Oslo", "Porto"].map((provider) => ({ provider, region: "Europe" })),
  ["busybox", "dekuper"],
  { mode: "light" },
);

const COUNT_STARTS = 'echo x >> starts; echo "start $(wc -l < starts)"; sleep 900';
const shellOf = (page: Page) => page.getByRole("region", { name: "Shell" });

async function typeInShell(page: Page, line: string, expected: string): Promise<void> {
  await page.getByText("This shell and its jobs keep running").waitFor();
  await shellOf(page).getByRole("textbox").focus();
  await page.keyboard.insertText(line);
  await page.keyboard.press("Enter");
  await shellOf(page).getByText(expected).waitFor();
}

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
    await looksRight(page, "moved");
  });

  await t.test("resumes once, after which the form starts from the beginning again", async () => {
    await stopRun(page);
    await button(page, "Resume").click();
    await page.getByText("It resumes from").waitFor();
    await runDraft(page);
    await page.getByRole("log").getByText("start 3").waitFor();
    await stopRun(page);
    await page.goto(`${url}/submit`);
    await button(page, RUN).waitFor();
    assert.equal(await page.getByText("It resumes from").count(), 0);
  });
});

it("a large result offers the command, also if it lies in the home folder", async () => {
  await using user = await visitor(50);
  const { page } = user;
  const script = "head -c 270000000 /dev/zero > ~/model.pt";
  await orderRun(page, url, { script, resources: { storage: "1Gi" } });
  await page.getByText(/^dekuper fetch 0x[0-9a-f]{8} /).waitFor();
  await openTab(page, "Files");
  await page.getByText("The command also wrote 1 file").waitFor();
  await looksRight(page, "large-result");
});

it("the form launches a managed run, which has a shell and moves", async () => {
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
  await looksRight(page, "managed-incomplete");
  await field(page, "Controller's disk").fill("1Gi");
  await field(page, "Budget").fill("5");
  await field(page, "Controller's provider").selectOption(providers[2]?.operator.address ?? "");
  await page.getByText("plus a controller at").waitFor();
  await looksRight(page, "managed-form");
  await button(page, RUN).click();
  await page.getByText("Porto could take the whole budget").waitFor();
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

  const policy = await page.context().newPage();
  await policy.goto(`${url}/nodes/${providers[0]?.operator.address}`);
  await policy.getByText("1 running").waitFor();
  const unconfirmed = policy.getByText(/confirmed your policy/);
  await Promise.all([unconfirmed.waitFor(), button(policy, "Block").click()]);
  await unconfirmed.waitFor({ state: "detached" });

  assert.equal(await stopRun(page), "Stopped");
  await until("the controller's end", async () => (await user.runs())[0]?.state !== "running");
});
