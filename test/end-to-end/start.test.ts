/** `npm start`, and then the app on its light market, or the lives of runs on its Kubernetes. */

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { startDapp } from "../../devnet/market/src/dapp.ts";
import { NetworkState } from "../../devnet/market/src/state.ts";
import { launchHeadlessShell, newProfile } from "../../frontend/test/browser.ts";
import { endOfRun, field, openDraft, openTab, runDraft } from "../../frontend/test/task-path.ts";
import { noProgress } from "../../packages/provision/src/progress.ts";
import { testMove } from "../integration/move.ts";
import { testResumeByCommand } from "../integration/resume.ts";
import { testRuns } from "../integration/runs.ts";
import { runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { leftOf } from "../lib/leftovers.ts";
import { unless } from "../lib/needs.ts";

const isLight = process.env.DEKUPER_TEST_PODS === "light";
/** Where Kubernetes cannot run, `npm start` must choose the light market by itself. */
const flags = isLight && !unless("kubernetes") ? ["--light"] : [];

it("npm start trains the sample, serves the app, and Ctrl-C stops everything", async () => {
  const state = await mkdtemp(join(tmpdir(), "dekuper-start-"));
  const command = new Program("npm", ["start", "--", "--state", state, ...flags], { hasTerminal: true });
  const results = () => /files +(\S*dekuper-demo-\w+)/.exec(command.stdout())?.[1];
  try {
    await command.until(/Ctrl-C stops everything/);
    const shown = command.stdout();
    for (const part of [/Timeline/, /createTask +consumer/, /Money/, /outcome +Success/, /^loss 0/m])
      assert.match(shown, part);
    assert.doesNotMatch(shown, /building the app.*^outcome/ms, "the sample does not wait for the app");
    const progress = shown.match(/[ \d.]{6}s … [^\r\n]*/g) ?? [];
    assert.deepEqual(
      progress.filter((line) => line.length >= 80),
      [],
    );
    const { stdout, stderr } = await runHere(["logs", "train-ddp", "--worker", "2"], { stateDir: state });
    const { light } = new NetworkState(state).require().network;
    assert.equal(
      light === undefined,
      flags.length === 0 && !unless("kubernetes"),
      "Kubernetes is the default wherever it can run",
    );
    assert.equal(
      /^rank 2 of 4 on (.*)$/m.exec(stdout)?.[1],
      light === "processes" ? hostname() : "worker-2",
      stdout + stderr,
    );

    const link = /Open (http:\S+)/.exec(shown)?.[1] ?? assert.fail(shown);
    await (isLight ? testApp(new NetworkState(state), link) : testMarket(state));

    command.type("\u0003");
    await command.ended;
    assert.deepEqual(await leftOf(state), []);
  } finally {
    // A command that runs on would keep this file from ending, and so from reporting its failure.
    command.child.kill();
    await command.ended;
    await runHere(["down"], { stateDir: state });
    for (const folder of [state, results()])
      if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  }
});

// Its market is always a light one, so it runs only once.
if (isLight)
  it("SIGTERM to npm alone stops everything too", async (t) => {
    const state = await mkdtemp(join(tmpdir(), "dekuper-start-"));
    t.after(() => rm(state, { recursive: true, force: true }));
    const command = new Program("npm", ["start", "--", "--state", state, "--light", "--providers", "1"]);
    await until("the chain", () => /chain at/.test(command.stderr()), { context: () => command.tail() });
    command.child.kill("SIGTERM");
    await command.ended;
    assert.deepEqual(await leftOf(state), []);
    assert.doesNotMatch(command.stdout(), /outcome/);
  });

async function testApp(state: NetworkState, link: string): Promise<void> {
  await describe("in its app", { concurrency: 2, skip: unless("chromium") }, () => {
    it("a run goes from sign-in to its files in a real browser", () => runInBrowser(link));
    it("the link opens before the market is ready, and the page then updates by itself", () =>
      openEarly(state));
  });
}

async function testMarket(state: string): Promise<void> {
  await using network = await TestMarket.join(state);
  const [first, second] = network.record.providers;
  assert.ok(first && second);
  await describe("in its market", { concurrency: 5 }, () => {
    testMove(network, first, second);
    testResumeByCommand(network, "H100");
    testRuns(network, second);
  });
}

async function openEarly(state: NetworkState): Promise<void> {
  const [printed, market] = [Promise.withResolvers<string>(), Promise.withResolvers<void>()];
  const progress = { ...noProgress, done: printed.resolve };
  const served = startDapp(
    { state, progress, isLight: state.require().network.light !== undefined },
    market.promise,
  );
  served.catch(printed.reject);
  const link = (await printed.promise).replace("app at ", "");
  await using browser = await launchHeadlessShell();
  const page = await (await newProfile(browser)).newPage();
  await page.goto(link);
  await page.getByText("The local market is starting").waitFor();
  market.resolve();
  await served;
  await page
    .getByText(/ free at /)
    .first()
    .waitFor();
}

async function runInBrowser(url: string): Promise<void> {
  await using browser = await launchHeadlessShell();
  const page = await (await newProfile(browser)).newPage();
  await page.goto(url);
  await page
    .getByText(/ free at /)
    .first()
    .waitFor();
  await page.getByRole("link", { name: "Use L40S" }).click();
  await page.getByRole("radio", { name: "Your script" }).click();
  await field(page, "train.py").waitFor();
  await page.getByRole("radio", { name: "task.yaml" }).click();
  await field(page, "task.yaml").getByText("1x L40S").waitFor();
  const script = `echo step 5 loss 0.2; echo '{"steps": 5}' > /output/metrics.json`;
  await openDraft(page, new URL(url).origin, { script, resources: { gpu: "L40S" } });
  await runDraft(page, "Local test account");
  assert.equal(await endOfRun(page), "Succeeded");
  await page.getByText("1 × L40S").waitFor();
  await page.getByText("0.2 at step 5").waitFor();
  await openTab(page, "Files");
  await page.getByRole("button", { name: "Download metrics.json" }).waitFor();
}
