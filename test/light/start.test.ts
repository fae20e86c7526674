/** `dekuper start` with plain processes, as in a dev container. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { it } from "node:test";
import { launchBrowser, newProfile } from "../../frontend/test/browser.ts";
import { button, clickRun, endOfRun, openDraft, RUN } from "../../frontend/test/task-path.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { User } from "../kit/user.ts";
import { leftOf } from "../lib/leftovers.ts";

it("dekuper start --light", async (t) => {
  const env = {
    DEKUPER_LIGHT_ISOLATION: "none",
    DEKUPER_ALLOW_UNISOLATED: "",
    XDG_CONFIG_HOME: scratchFolder(),
  };
  const user = new User({ env });
  const start = user.start("start", "--light", "--providers", "1");
  t.after(async () => {
    start.child.kill();
    await start.ended;
    const [results] = /\S*dekuper-demo-\w+/.exec(start.stdout()) ?? [];
    if (results) rmSync(results, { recursive: true });
  });
  await start.until(/Ctrl-C stops everything/);

  await t.test("names its mode, and trains the sample", async () => {
    assert.match(start.stderr(), /light market \(plain processes\): no isolation/);
    assert.match(start.stdout(), /outcome +Success[\s\S]*^loss 0\.0/m);
    assert.equal((await user.json("up")).mode, "light");
  });

  await t.test(
    "suggests how to delete the market after `up`, but not above the bill of `status`",
    async () => {
      assert.match(await user.start("up").output(), /^next: .*hello.*\n +.*dekuper down$/m);
      const status = await user.start("status").output();
      assert.match(status, /^mode +light.*^No runs are being billed/ms);
      assert.doesNotMatch(status, /dekuper down/);
    },
  );

  await t.test("serves an app that orders a run, but only after its link was opened", async () => {
    const link = new URL(/Open (\S+)/.exec(start.stdout())?.[1] ?? "");
    await using browser = await launchBrowser();
    const page = await (await newProfile(browser)).newPage();
    await page.goto(link.origin);
    await page.getByText("opens only with its own link").waitFor();
    await page.goto(link.href);
    await page
      .getByText(/ free at /)
      .first()
      .waitFor();
    assert.doesNotMatch(page.url(), /token/);
    await openDraft(page, link.origin, { script: "echo 1 > /output/result" });
    await page.getByText("The task is not isolated").waitFor();
    await button(page, RUN).click();
    await page.getByText("takes orders only from its test account").waitFor();
    assert.equal(await button(page, "Start without a wallet").count(), 0);
    await page.keyboard.press("Escape");
    await clickRun(page, "Local test account");
    await button(page, "Run anyway").click();
    assert.equal(await endOfRun(page), "Succeeded");
  });

  await t.test("exits when `dekuper down` removes its market", async () => {
    await user.run("down");
    const said = await start.said();
    assert.match(said, /stopped by `dekuper down`/);
    assert.doesNotMatch(said, /has ended; see/);
    assert.deepEqual(await leftOf(user.stateDir), []);
  });
});
