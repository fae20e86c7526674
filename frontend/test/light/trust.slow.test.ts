/** The app launches, moves, resumes and replaces runs on real daemons, while the cheapest one records what it gets. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { loseProvider } from "../../../test/kit/faults.ts";
import { TestMarket } from "../../../test/kit/market.ts";
import { Stranger, WITH_STRANGER } from "../../../test/kit/stranger.ts";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { logs, panelOf } from "../form-page.ts";
import {
  button,
  field,
  openDraft,
  openTab,
  PAY,
  RUN,
  RUN_PAGE,
  runDraft,
  stopRun,
  untilRunning,
} from "../task-path.ts";

const TASK = {
  script: `echo again >> starts; echo "start $(wc -l < starts), with \${#HF_TOKEN}"; trap 'exit 143' TERM; sleep 1800 & wait`,
  env: ["HF_TOKEN"],
  resources: { gpu: 1 },
};

it("the app sends a stranger nothing until the user admits it", async (t) => {
  await using stack = new AsyncDisposableStack();
  const market = stack.use(await TestMarket.open({ mode: "light", providers: 3, ...WITH_STRANGER }));
  const stranger = new Stranger(market);
  const { network } = market.record;
  const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
  const browser = stack.use(await launchHeadlessShell());
  const { address, privateKey } = await market.account();
  const orders = () => market.session.market.runs(address);
  const profile = await newProfile(browser, signedIn(url, network, privateKey));
  const errors: string[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error().message));
  const page = await profile.newPage();
  const dialog = page.getByRole("dialog");
  const panel = panelOf(page);
  const open = async (more: object = {}): Promise<void> => {
    await openDraft(page, url, { ...TASK, ...more });
    await field(page, "HF_TOKEN").fill("correct horse battery");
  };
  const unseen = (name: string, step: () => Promise<void>): Promise<void> =>
    t.test(name, () => step().then(() => stranger.assertNoRequests()));

  await unseen("when a link preselects it", async () => {
    await open({ only: [stranger.address] });
    await panel.getByText("No trusted provider fits").waitFor();
    await until("the stored secret", () =>
      page.evaluate('localStorage.getItem("dekuper.draft.3.Opened.secrets")'),
    );
    await page.reload();
    await panel.getByText("No trusted provider fits").waitFor();
  });

  await unseen("at a launch, whose plan gives the reason and the saving", async () => {
    await open();
    await panel.getByText(/provider2.*Gets your files, HF_TOKEN.*It is endorsed by local market/).waitFor();
    await panel.getByText(/The cheapest stranger, provider1 .* would save [\d.]+ dUSD an hour/).waitFor();
    await looksRight(page, "trust-plan");
    await runDraft(page);
    await logs(page, "start 1");
  });

  await unseen("at a move, even if it is picked as the destination", async () => {
    await button(page, "Move").click();
    await field(page, "Move to").selectOption(stranger.address);
    await button(page, "Show the price").click();
    await button(dialog, "Admit strangers to this run").waitFor();
    assert.doesNotMatch(await dialog.innerText(), /dekuper |--|[A-Z]_[A-Z]/);
    await looksRight(page, "trust-move");
    await field(page, "Move to").selectOption("");
    await button(page, "Show the price").click();
    await dialog.getByText("endorsed by local market").waitFor();
    await button(page, PAY).click();
    await logs(page, "start 2");
    await dialog.waitFor({ state: "hidden" });
  });

  await unseen("at a resume", async () => {
    await stopRun(page);
    await button(page, "Resume").click();
    await runDraft(page);
    await logs(page, "start 3");
  });

  await unseen("at a replacement, which two tabs order once, from the browser's backup", async () => {
    await page
      .getByText(/ at provider2/)
      .first()
      .waitFor();
    await using second = await profile.newPage();
    await openDraft(second, url, { name: "another draft" });
    await second.goto(page.url());
    for (const tab of [page, second]) {
      await openTab(tab, "Files");
      await tab.getByText("1 file, 18 B").waitFor();
      await openTab(tab, "Overview");
    }
    const before = (await orders()).length;
    await loseProvider(market, market.provider(1));
    for (const tab of [page, second]) await logs(tab, "start 4, with 21");
    await page.getByText("provider3 resumes from the saved files.").first().waitFor();
    await untilRunning(page);
    assert.equal((await orders()).length, before + 1);
  });

  await unseen("after a revocation, which names the secrets to rotate", async () => {
    await market.revoke(market.provider(2).operator.address, "stolen key");
    await page
      .getByRole("alert")
      .getByText(/revoked.*Rotate HF_TOKEN/)
      .waitFor();
    assert.doesNotMatch(await page.getByRole("main").innerText(), /dekuper (move|trust)|NODE_UNTRUSTED/);
    await looksRight(page, "trust-revoked");
    await market.endorse(market.provider(2).operator.address);
  });

  await t.test("a move that admits it asks about the secrets, and sends no key without consent", async () => {
    const move = async (): Promise<void> => {
      await field(page, "Move to").selectOption(stranger.address);
      await button(page, "Show the price").click();
      await button(dialog, "Admit strangers to this run").click();
      await button(page, PAY).click();
      await page.getByText(/Give it HF_TOKEN\?/).waitFor();
    };
    await button(page, "Move").click();
    await move();
    await button(page.getByRole("dialog", { name: "Expose your secrets?" }), "Close").click();
    await dialog.getByText(/You refused provider1/).waitFor();
    assert.deepEqual(
      stranger.channels().filter((channel) => channel !== "hello"),
      ["offer"],
    );
    await move();
    await button(page, "Send the secrets").click();
    await page
      .getByText(/ at provider1/)
      .first()
      .waitFor();
    await dialog.waitFor({ state: "hidden" });
    await untilRunning(page);
    assert.ok(stranger.channels().includes("start"));
    await stopRun(page);
  });

  await t.test("a resume does not inherit that, and asks before it loads the stranger's files", async () => {
    await button(page, "Resume").click();
    await panel.getByText(/provider3.*Gets your files/).waitFor();
    await button(page, RUN).click();
    await dialog.getByText(/Load these files beside HF_TOKEN\?/).waitFor();
    await looksRight(page, "trust-saved-files");
    await button(dialog, "Load the files").click();
    await page.waitForURL(RUN_PAGE);
    await untilRunning(page);
  });

  assert.deepEqual(errors, []);
});
