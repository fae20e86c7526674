/** A node of the newest release is refused, drained and upgraded, and its consumers upgrade after it. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import type { Hex } from "viem";
import { loadConfig, readHoldings } from "../../oracle/src/index.ts";
import { VolumeUser } from "../integration/volume-user.ts";
import { killDaemon } from "../kit/faults.ts";
import { jsonHere } from "../kit/in-process.ts";
import { GO, HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";
import { whyMissing } from "./history.ts";
import { assertKeepsKeys } from "./json-keys.ts";
import { openReleasedMarket } from "./released-market.ts";
import { newestRelease } from "./releases.ts";
import { checkout, versionOf } from "./version.ts";

/** Counts on from its checkpoint until the test releases it, or until SIGTERM. Each start adds a line to /output/starts. */
const COUNTING = `trap 'stopped=1' TERM
step=$(cat "$CHECKPOINT_DIR/step" 2>/dev/null || echo 0)
echo $step >> /output/starts
until [ -e ${GO} ] || [ -n "$stopped" ]; do
  step=$((step + 1)); echo "step $step"; echo "step $step" >> /output/steps
  echo $step > "$CHECKPOINT_DIR/new"; mv "$CHECKPOINT_DIR/new" "$CHECKPOINT_DIR/step"; sleep 1
done`;

const linesOf = (text: string): string[] => text.trim().split("\n");

interface Listed {
  readonly name: string;
  readonly taskId: Hex;
  readonly state: string;
  readonly cost: string;
}

interface Failure {
  readonly error: { readonly code: string; readonly message: string; readonly hint: string };
}

const failureOf = async (user: User, ...args: string[]): Promise<Failure["error"]> => {
  const program = user.start("--json", "--yes", ...args);
  assert.notEqual(await program.ended, 0, program.tail());
  return (JSON.parse(program.stdout()) as Failure).error;
};

/** Launches a run, and kills its command once the log shows this, so that nothing supervises it. */
async function abandon(user: User, file: string, line: RegExp): Promise<void> {
  await using run = user.start("run", file, "--yes");
  await run.until(line);
}

const skip = await whyMissing(newestRelease);

it(`an upgrade from release ${newestRelease.version}`, { skip }, async (t) => {
  const released = await versionOf(newestRelease);
  const market = await openReleasedMarket(released, { providers: 1 });
  await using network = market.network;
  const provider = network.provider(0);
  const config = ["--config", join(provider.nodeDir, "node.yaml")];
  const { stateDir } = loadConfig(join(provider.nodeDir, "node.yaml"), {});
  const [operator, formerOperator] = [new User(), new User()];
  const consumers = [await network.consumer(), await network.consumer(), await network.consumer()] as const;
  const [sweeping, absent, counting] = [consumers[0].user, consumers[1].user, consumers[2].user];
  const users = [sweeping, absent, counting];
  const volumes = new VolumeUser(consumers[0]);
  for (const user of [...users, formerOperator]) user.command = released.command;

  sweeping.write({ code: "" });
  const grid = sweeping.task("grid", "echo $LR > /output/lr", { inputs: ["code"] });
  const finishRuns = async () => {
    await volumes.look(provider, "echo 1 > a");
    return {
      plan: await sweeping.json("plan", grid),
      sweep: await sweeping.json("run", "--sweep", "LR=1,3", grid),
      show: await sweeping.json("show", "grid-1"),
      fetch: await sweeping.json("fetch", "grid-1", "--to", "before"),
    };
  };
  const leaveResult = async (): Promise<void> => {
    await abandon(absent, absent.task("left", `echo begun; ${HOLD}; echo 42 > /output/answer`), /^begun$/m);
    await absent.otherMachine().release("left");
  };
  const [answers] = await Promise.all([
    finishRuns(),
    leaveResult(),
    abandon(counting, counting.task("counting", COUNTING), /^step 2$/m),
  ]);
  const { runs, results } = await until("one active run and one unfetched result", () => {
    const held = readHoldings(stateDir);
    return held.runs.length === 1 && held.results.length === 1 ? held : undefined;
  });
  const [active, unfetched] = [runs, results].map(([run]) => run?.taskId.slice(0, 10));

  await t.test("the node is refused while it has a run, which the release then continues", async () => {
    const refusal = await failureOf(operator, "node", "start", "--check", ...config);
    assert.equal(refusal.code, "WRONG_STATE");
    assert.match(`${refusal.message} ${refusal.hint}`, new RegExp(`${active}.*node drain.*${unfetched}`));

    await killDaemon(network, provider, "SIGTERM");
    const journal = readFileSync(join(stateDir, "oracle.sqlite"));
    assert.deepEqual(await failureOf(operator, "node", "start", ...config), refusal);
    assert.ok(journal.equals(readFileSync(join(stateDir, "oracle.sqlite"))));
    await market.start(provider, released);
    await counting.untilLogged("counting", /^step 3$/m);
  });

  await formerOperator.json("node", "drain", "--by", "now", ...config);
  await until("the end of the drain", () => readHoldings(stateDir).runs.length === 0);
  const accountsOf = (ask: (user: User, ...args: string[]) => Promise<unknown>) =>
    Promise.all(
      // On the user's own machine, a command would begin to download what has finished meanwhile.
      users
        .map((user) => user.otherMachine())
        .map(async (user) => ({
          free: ((await ask(user, "account", "show")) as { free: string }).free,
          runs: ((await ask(user, "list")) as Listed[]).map(({ taskId, cost }) => ({ taskId, cost })),
        })),
    );
  await until(
    "the last payment",
    async () => (await jsonHere(counting.otherMachine(), "account", "show")).ratePerHour === "0",
  );
  const accounts = await accountsOf((user, ...args) => user.json(...args));

  await t.test("the check passes after a drain, and lists the unfetched results", async () => {
    const checked = await jsonHere<{ unfetched: Listed[] }>(operator, "node", "start", "--check", ...config);
    assert.deepEqual(
      checked.unfetched.map(({ taskId }) => taskId.slice(0, 10)).sort(),
      [active, unfetched].sort(),
    );
  });

  await killDaemon(network, provider, "SIGTERM");
  await jsonHere(operator, "node", "resume", ...config);
  await market.start(provider, checkout);
  for (const user of users) user.command = checkout.command;

  await t.test("with the release's agent, the node sells nothing", async () => {
    const { hint } = await failureOf(absent.otherMachine().with({ project: sweeping.project }), "run", grid);
    assert.match(hint, /agent image does not speak/);
  });
  await market.useAgent(checkout);

  await t.test("balances and runs are all there", async () => {
    assert.deepEqual(await accountsOf(jsonHere), accounts);
    assert.deepEqual(
      accounts.map(({ runs }) => runs.length),
      [3, 1, 1],
    );
  });

  await t.test("an unfetched result arrives, and a volume keeps its files", async () => {
    await absent.json("fetch", "left", "--to", "later");
    assert.equal(absent.read("later/output/answer"), "42\n");
    assert.equal(await volumes.look(provider), "a=1");
  });

  await t.test("a sweep keeps its results and trials, and the JSON keeps its documented keys", async () => {
    assertKeepsKeys("plan", answers.plan, await sweeping.json("plan", grid));
    assertKeepsKeys("show", answers.show, await sweeping.json("show", "grid-1"));
    assertKeepsKeys("run", answers.fetch, await sweeping.json("fetch", "grid-1", "--to", "again"));
    assert.equal(sweeping.read("again/output/lr"), "1\n");
    const widened = await sweeping.json<{ sweep: { trials: { name: string; action: string }[] } }>(
      ...["run", "--sweep", "LR=3,2,1", grid],
    );
    assert.deepEqual(
      widened.sweep.trials.map(({ name, action }) => `${action} ${name}`),
      ["keep grid-2", "launch grid-3", "keep grid-1"],
    );
    assertKeepsKeys("run --sweep", answers.sweep, widened);
  });

  await t.test("the drained run resumes without losing or repeating a step", async () => {
    const resumed = counting.start("run", "counting.yaml", "--resume", "--yes", "--to", "resumed");
    await resumed.until(/^step \d+$/m);
    await counting.release("counting");
    await resumed.output();
    const steps = linesOf(counting.read("resumed/output/steps"));
    assert.deepEqual(
      steps,
      steps.map((_, at) => `step ${at + 1}`),
    );
    assert.equal(linesOf(counting.read("resumed/output/starts")).length, 2);
  });

  await t.test("the release's command is told to upgrade, but stops a run and withdraws", async () => {
    await abandon(absent, absent.task("held", `echo begun; ${HOLD}`), /^begun$/m);
    const outdated = absent.otherMachine();
    outdated.command = released.command;
    const { message, hint } = await failureOf(outdated, "run", outdated.task("new", "true"));
    assert.match(`${message} ${hint}`, /Upgrade Dekuper here: .* speaks protocol/);
    const [held] = (await outdated.json<Listed[]>("list")).filter(({ state }) => state === "running");
    await outdated.json("stop", held?.taskId ?? assert.fail(), "--now");
    await until("the end of the run", () => readHoldings(stateDir).runs.length === 0);
    await outdated.json("account", "withdraw", "all");
    assert.partialDeepStrictEqual(await jsonHere(absent, "account", "show"), { free: "0", ratePerHour: "0" });
  });
});
