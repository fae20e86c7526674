import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { looksRight } from "../browser.ts";
import { chooseStart, openTaskFile, panelOf, setTaskFields, shows, taskOf } from "../form-page.ts";
import { type GpuMarket, startGpuMarket } from "../gpu-market.ts";
import {
  button,
  clickRun,
  field,
  openDraft,
  openPage,
  RUN,
  runDraft,
  stopRun,
  unfold,
} from "../task-path.ts";

const CHART = "oci://example.org/market/dekuper:1.0.0";
const WALLET = "Local test account";

let market: GpuMarket;
before(async () => {
  market = await startGpuMarket(["North", "South"], { chart: CHART });
});
after(() => market?.stop());

it("the form, from a first visit to a first run", async (t) => {
  const page = await market.visit();
  t.after(() => page.context().close());

  await t.test("opens with four choices and six controls, and compares the offers in rows", async () => {
    await button(page, "Run for 2.20 dUSD an hour").waitFor();
    assert.equal(await page.getByRole("group", { name: "Start from" }).getByRole("radio").count(), 4);
    const controls = page.locator("main :is(input:not([type=radio], [type=file]), select, textarea)");
    assert.equal(await controls.filter({ visible: true }).count(), 6);
    for (const name of ["North", "South"])
      await page
        .getByRole("row", { name: new RegExp(`${name}.*H100.*4 vCPUs.*None yet.*2\\.20 dUSD`) })
        .waitFor();
    const inView = page.getByText("30m, plus up to 10m to save the result.");
    await looksRight(page, "new-run", { inView });
  });

  await t.test("names idle GPUs, separate models and an unread variable", async () => {
    await unfold(page);
    for (const [change, warning] of [
      [() => field(page, "GPUs per worker").fill("8"), "it uses 1 of its 8 GPUs"],
      [() => setTaskFields(page, { workers: 2 }), "the 2 workers do not train together"],
      [() => setTaskFields(page, { providers: 2 }), "the 2 providers train separate models"],
      [() => field(page, "Sweep").fill("RATE=1,2"), "no uploaded file reads it"],
    ] as const) {
      await change();
      await panelOf(page).getByText(warning).waitFor();
    }
    await looksRight(page, "slips", { inView: page.getByText(/^At most/) });
    await page.setViewportSize({ width: 390, height: 844 });
    await field(page, "Sweep").scrollIntoViewIfNeeded();
    await button(page, /^\d warnings$/).click();
    const top = (await panelOf(page).getByText("no uploaded file reads it").boundingBox())?.y ?? -1;
    assert.ok(top > 0 && top < 844, `${top}`);
    await page.setViewportSize({ width: 1280, height: 844 });
    await button(page, "Start over").click();
    await button(page, "Discard my changes").click();
    await shows(page, "python3 train.py");
  });

  await t.test("offers more money or a shorter run for a small budget", async () => {
    await field(page, "Budget").fill("0.1");
    await page.getByText(/^Even one minute needs a budget of 0\.4\d dUSD/).waitFor();
    await button(page, "Raise the budget to 2.94").click();
    await page.getByText("At most 2.94 dUSD").waitFor();
    // A tight budget buys fewer vCPUs.
    await field(page, "Budget").fill("1.47");
    await page
      .getByRole("row", { name: /North.*2 vCPUs.*2\.10 dUSD at this size, listed at 2\.20/ })
      .waitFor();
    await field(page, "Budget").fill("0.5");
    await button(page, "Stop after 3m").click();
    await page.getByText("At most 0.50 dUSD").waitFor();
  });

  await t.test(
    "says that a mistyped word is neither a host nor a set, and names a mistake in task.yaml",
    async () => {
      await openTaskFile(page);
      await field(page, "task.yaml").fill(
        "{ template: batch, command: ls, duration: 1m, network: huggingfce }",
      );
      await page
        .getByText(/huggingfce is neither a host's name nor one of the sets .*huggingface/)
        .first()
        .waitFor();
      await field(page, "task.yaml").fill("{ template: batch, command: ls, duration: 1m, grace: soon }");
      await page.getByText(/grace.*expected a duration/).waitFor();
    },
  );

  await t.test(
    "prices one model at two providers before sign-in and with an empty balance, and measures their link after the deposit",
    async () => {
      const unmeasured = page.getByText(
        "The link between these providers is measured once you have a balance.",
      );
      await button(page, "Start over").click();
      await button(page, "Discard my changes").click();
      await field(page, "train.py").fill("import dekuper.torch");
      await setTaskFields(page, { providers: 2 });
      await panelOf(page)
        .getByText(/^2 workers at 2 providers/)
        .waitFor();
      await unmeasured.waitFor();
      assert.equal(
        await panelOf(page)
          .getByText(/^\d+ warnings?$/)
          .count(),
        0,
      );
      await looksRight(page, "two-providers");
      await page.getByRole("banner").getByRole("button", { name: "Sign in" }).click();
      await page.getByRole("dialog").getByRole("button", { name: WALLET }).click();
      await button(page.getByRole("dialog"), /^Add 20/).waitFor();
      await page.keyboard.press("Escape");
      await page.getByText(/^It needs .* in your balance to start/).waitFor();
      await button(page, "Run for 4.40 dUSD an hour").click({ trial: true });
      await unmeasured.waitFor();
      await button(page, /^Balance /).click();
      await button(page, "Add money").click();
      await button(page.getByRole("dialog"), /^Add 20/).click();
      await unmeasured.waitFor({ state: "detached" });
      await page.reload();
      await button(page, "Run for 4.40 dUSD an hour").click({ trial: true });
    },
  );

  await t.test("opens a terminal for a shell", async () => {
    await chooseStart(page, "A shell");
    await panelOf(page).getByText("A terminal, until you stop the run").waitFor();
    assert.doesNotMatch(await page.getByRole("main").innerText(), /export -p/);
    await looksRight(page, "shell-form");
    await runDraft(page);
    const shell = page.getByRole("region", { name: "Shell" });
    await shell.getByText("Waiting for the setup").waitFor();
    // A simulated session has no terminal, so a line ends only with Ctrl-J.
    await shell.getByRole("textbox").pressSequentially("echo rank=$NODE_RANK");
    await shell.getByRole("textbox").press("Control+j");
    await shell.getByText("rank=0").waitFor();
    await stopRun(page);
  });

  await t.test("names the market's chart under Provide", async () => {
    await openPage(page, market.url, "Provide");
    await page.getByText(`helm upgrade --install dekuper ${CHART} `).waitFor();
  });
});

it("asks before it sells a run that ignores a dropped file, and hands that file to the recipes", async (t) => {
  const page = await market.visit();
  t.after(() => page.context().close());
  await page.route("https://huggingface.co/**", (route) => route.abort());
  await chooseStart(page, "Your data");
  await page.getByText("Add your data to see the price.").waitFor();
  await chooseStart(page, "Your script");
  await page
    .getByLabel("Add files")
    .setInputFiles({ name: "tickets.csv", mimeType: "text/csv", buffer: Buffer.from("text,label\n") });
  await page.getByText("The run may ignore tickets.csv").waitFor();
  await looksRight(page, "unused-file");
  await clickRun(page, WALLET);
  await page.getByRole("dialog").getByText("The run may ignore tickets.csv").waitFor();
  await page.keyboard.press("Escape");
  await button(page, "Train a model on it").click();
  await page
    .getByText("Nothing is ordered until the model, the settings and tickets.csv are all checked.")
    .waitFor();
  assert.ok(await button(page, "Run").isDisabled());
});

it("the form's remedies", async (t) => {
  const page = await market.visit();
  t.after(() => page.context().close());

  await t.test("fills in a managed run's budget, and leads to the choice of its controller", async () => {
    await button(page, RUN).waitFor();
    await unfold(page);
    await page.getByLabel("Managed: my computer can be off").check();
    assert.equal(await field(page, "Budget").inputValue(), "2.94");
    await button(page, "Choose the controller's provider").click();
    await field(page, "Controller's provider").and(page.locator(":focus")).waitFor();
    assert.doesNotMatch(await page.getByRole("main").innerText(), /USAGE|--[a-z]/);
    await looksRight(page, "managed-choice");
  });

  await page.goto("about:blank");
  await market.addBusyNode("L40S");
  await market.addLender("A100");

  await t.test("offers to queue at the list price if all machines are busy", async () => {
    await openDraft(page, market.url, { resources: { gpu: "L40S" } });
    await button(page, /^Queue at up to/).click();
    await button(page, /^Wait, then run for/).click({ trial: true });
  });

  await t.test("offers any GPU if nobody has the chosen one", async () => {
    await openDraft(page, market.url, { resources: { gpu: "B200" } });
    await page.getByText("No provider fits").waitFor();
    await button(page, "Allow any GPU").click();
    await button(page, RUN).waitFor();
  });

  await t.test("offers an interruptible node only once the user accepts that, and marks it", async () => {
    await openDraft(page, market.url, { resources: { gpu: "A100" } });
    await page.getByText("No provider fits").waitFor();
    await button(page, "Accept interruption").click();
    await panelOf(page).getByText("Interruptible, with 2m of notice.").waitFor();
    await button(page, RUN).waitFor();
    await looksRight(page, "interruptible-offer");
  });

  await t.test("keeps to the provider of one's choice", async () => {
    await openDraft(page, market.url, {});
    await button(page, "Only this: South").click();
    await panelOf(page)
      .getByText(/South.*Gets your files/)
      .waitFor();
    assert.equal(((await taskOf(page)).only as string[]).length, 1);
  });
});

it("lets a user go on while it opens a link", async (t) => {
  const page = await market.visit();
  t.after(() => page.context().close());
  const errors: Error[] = [];
  page.on("pageerror", (error) => errors.push(error));
  const heading = page.getByRole("heading", { name: "New run", exact: true });
  const leave = async () => {
    await heading.waitFor();
    await openPage(page, market.url, "Docs");
    await heading.waitFor({ state: "detached" });
  };
  const open = (name: string) => page.evaluate(`next.router.push("/submit#task.yaml=name:+${name}")`);

  // Just when the page takes the link out of its address.
  await leave();
  await page.evaluate(`next.router.events.on("hashChangeStart", function goOn() {
    next.router.events.off("hashChangeStart", goOn);
    queueMicrotask(() => (window.wentOn = next.router.push("/submit#on")));
  })`);
  await open("first");
  await page.waitForURL(/#on$/);
  await page.evaluate("wentOn"); // the address changes first, and Next rejects a change of the hash that a click cuts short

  // While the page still reads its drafts.
  await leave();
  await page.evaluate(`{
    const query = navigator.locks.query.bind(navigator.locks);
    const left = new Promise((resolve) => (window.readOn = resolve));
    navigator.locks.query = () => left.then(query);
    localStorage.removeItem("dekuper.draft.3.Opened");
  }`);
  await open("second");
  await leave();
  await page.evaluate("readOn()");
  await page.waitForFunction(`localStorage.getItem("dekuper.draft.3.Opened")?.includes("second")`);
  await page.waitForTimeout(1_000);
  assert.deepEqual([page.url(), errors], [`${market.url}/docs`, []]);
});
