/** Providers and users upgrade from the newest release while their runs are active. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { Hex } from "viem";
import { identify, isAlive } from "../../cli/src/base/processes.ts";
import { VolumeUser } from "../integration/volume-user.ts";
import type { TestMarket } from "../kit/market.ts";
import type { Program } from "../kit/program.ts";
import { GO } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";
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

function assertCounted(text: string): void {
  const lines = linesOf(text);
  assert.deepEqual(
    lines,
    lines.map((_, at) => `step ${at + 1}`),
  );
}

interface Listed {
  readonly taskId: Hex;
  readonly state: string;
  readonly leases: readonly { readonly node: Hex }[];
}

const skip = await whyMissing(newestRelease);

describe(`after an upgrade from release ${newestRelease.version}`, { skip, concurrency: true }, () => {
  let network: TestMarket;
  let follower: Program;
  let volumes: VolumeUser;
  let waiting: User;
  let returning: User;
  let moving: User;
  let stopping: User;
  let sweeping: User;
  /** What the release has printed. */
  const answers: Record<string, unknown> = {};

  before(async () => {
    const released = await versionOf(newestRelease);
    const market = await openReleasedMarket(released);
    ({ network } = market);
    const aConsumer = async () => {
      const consumer = await network.consumer();
      consumer.user.command = released.command;
      return consumer;
    };
    const startCounting = async (): Promise<[User, Program]> => {
      const { user } = await aConsumer();
      user.write({ "data.txt": "unchanged\n" });
      const file = user.task("counting", COUNTING, { inputs: ["data.txt"] });
      const run = user.start("run", file, "--yes", "--to", "result");
      await run.until(/^step 2$/m);
      return [user, run];
    };
    const leaveCounting = async (signal: NodeJS.Signals): Promise<User> => {
      const [user, run] = await startCounting();
      run.child.kill(signal);
      await run.ended;
      return user;
    };
    const finishRuns = async (): Promise<void> => {
      volumes = new VolumeUser(await aConsumer());
      await volumes.look(network.provider(0), "echo 1 > a; echo 1 > gone");
      sweeping = (await aConsumer()).user;
      sweeping.write({ code: "" });
      const file = sweeping.task("grid", "echo $LR > /output/lr", { inputs: ["code"] });
      answers.plan = await sweeping.json("plan", file);
      answers.sweep = await sweeping.json("run", "--sweep", "LR=1,3", file);
      answers.show = await sweeping.json("show", "grid-1");
      answers.fetch = await sweeping.json("fetch", "grid-1", "--to", "before");
    };
    [[waiting, follower], returning, moving, stopping] = await Promise.all([
      startCounting(),
      leaveCounting("SIGKILL"),
      leaveCounting("SIGKILL"),
      // Ctrl-C leaves a supervisor in the background.
      leaveCounting("SIGINT"),
      finishRuns(),
    ]);
    await market.upgrade();
    for (const user of [waiting, returning, moving, stopping, sweeping, volumes.consumer.user])
      user.command = checkout.command;
  });
  after(() => network?.[Symbol.asyncDispose]());

  it("a run keeps its pod, and the command that was following it gets the whole log and one result", async () => {
    const seen = follower.stdout().match(/^step /gm)?.length ?? 0;
    await follower.until(new RegExp(`^step ${seen + 3}$`, "m"));
    await until("a checkpoint that the new daemon took", async () => {
      await waiting.json("fetch", "counting", "--checkpoint", "--to", "checkpoint");
      return Number(waiting.read("checkpoint/output/step")) > seen;
    });
    await waiting.release("counting");
    await follower.output();
    const steps = waiting.read("result/output/steps");
    assertCounted(steps);
    assert.equal(waiting.read("result/log"), steps);
    assert.deepEqual(follower.stdout().match(/^step .*/gm), linesOf(steps));
    assert.equal(waiting.read("result/output/starts"), "0\n");
    assert.partialDeepStrictEqual(await waiting.json("list"), [{ state: "completed" }]);
  });

  it("repeating a run's command follows that run, and orders no other", async () => {
    const again = returning.start("run", "counting.yaml", "--yes");
    await again.until(/^step 3$/m);
    await returning.release("counting");
    await again.output();
    assert.equal((await returning.json<Listed[]>("list")).length, 1, again.stderr());
    assertCounted(returning.read("result/log"));
  });

  it("a run is moved, stopped and resumed without losing or repeating a step", async () => {
    await moving.json("move", "counting");
    await until("a step at the other provider", async () => {
      const shell = moving.start("shell", "counting", "--", "sh", "-c", "tail -n 1 /output/starts");
      return (await shell.ended) === 0 && Number(shell.stdout()) >= 2;
    });
    await moving.json("stop", "counting");
    const resumed = moving.start("run", "counting.yaml", "--resume", "--yes", "--to", "resumed");
    await resumed.until(/^step \d+$/m);
    await moving.release("counting");
    await resumed.output();
    assertCounted(moving.read("resumed/output/steps"));
    assert.equal(linesOf(moving.read("resumed/output/starts")).length, 3);
  });

  it("the release's background supervisor orders no replacement for a run that is stopped", async () => {
    const { supervisor } = await stopping.json<{ supervisor: number }>("show", "counting");
    const identity = identify(supervisor) ?? assert.fail("No supervisor runs.");
    await stopping.json("stop", "counting", "--now");
    await until("the supervisor's end", () => !isAlive(identity));
    const runs = await stopping.json<Listed[]>("list");
    assert.deepEqual(
      runs.map(({ leases }) => leases.length),
      [1],
    );
    assert.equal((await stopping.json("account", "show")).ratePerHour, "0");
  });

  it("a sweep keeps its results and trials, and the JSON keeps its documented keys", async () => {
    assertKeepsKeys("plan", answers.plan, await sweeping.json("plan", "grid.yaml"));
    assertKeepsKeys("show", answers.show, await sweeping.json("show", "grid-1"));
    assertKeepsKeys("run", answers.fetch, await sweeping.json("fetch", "grid-1", "--to", "again"));
    assert.equal(sweeping.read("again/output/lr"), "1\n");
    const widened = await sweeping.json<{ sweep: { trials: { name: string; action: string }[] } }>(
      ...["run", "--sweep", "LR=3,2,1", "grid.yaml"],
    );
    assert.deepEqual(
      widened.sweep.trials.map(({ name, action }) => `${action} ${name}`),
      ["keep grid-2", "launch grid-3", "keep grid-1"],
    );
    assertKeepsKeys("run --sweep", answers.sweep, widened);
  });

  it("a volume keeps its files, also on its way to another provider", async () => {
    assert.equal(await volumes.look(network.provider(1), "echo 2 > b; rm gone"), "a=1 gone=1");
    assert.equal(await volumes.look(network.provider(0)), "a=1 b=2");
  });
});
