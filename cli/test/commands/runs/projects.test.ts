/** Which run a name means when several projects use it, and what a resumed run takes from the one before it. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();
const SMALL = ["--cpu", "1", "--memory", "64Mi", "--storage", "64Mi", "--duration", "30m"];

const git = (...args: string[]) =>
  execFileSync("git", ["-c", "user.name=t", "-c", "user.email=t@example.org", ...args], { stdio: "ignore" });

/** Makes a repository with a `train.sh`, and enters it. */
function newProject(name: string, script: string): void {
  mkdirSync(join(market.stateDir, name));
  enter(name);
  writeFileSync("train.sh", script);
  git("init");
  git("add", "-A");
  git("commit", "-m", "first");
}

const enter = (folder: string) => process.chdir(join(market.stateDir, folder));

/** Returns all that a command prints, on one line. */
async function said(...args: string[]): Promise<string> {
  const { stdout, stderr } = await market.run(args);
  return `${stderr}${stdout}`.replace(/\s+/g, " ");
}

const shown = async <Value = { id: string; phase: string }>(...args: string[]) =>
  (await market.run(["show", ...args, "--json"])).json<Value>();

describe("two projects with a train.sh each", () => {
  market.attach();

  it("have their own run called train", async (t) => {
    newProject("speech", "sleep 600");
    await said("run", "train.sh", ...SMALL, "--detach");
    const speech = await shown("train");
    newProject("vision", "echo vision > model; echo trained the vision model");

    await t.test("says whose run a name means, while only another project has it", async () => {
      const text = await said("show", "train");
      assert.match(text, /^note: train belongs to the project in \S+speech\./);
      assert.doesNotMatch(text + (await said("status")), /dekuper stop/);
    });

    await t.test("changes and consumes another project's run only by its id", async () => {
      const plan = ["plan", "train.sh", ...SMALL, "--name", "eval"];
      for (const line of [
        ...["stop", "delete", "fetch", "move", "repeat", "shell"].map((verb) => [verb, "train"]),
        ["extend", "train", "1m"],
        [...plan, "--after", "train"],
        [...plan, "--resume=train"],
        [...plan, "--input", "run://train/model"],
      ])
        assert.match(
          await said(...line),
          /This project has no run called train\..* give its id: 0x/,
          line.join(" "),
        );
      const found = await market.run(["show", "train"], { DEKUPER_CALLER: "python" });
      assert.match(found.stderr, /This project has no run called train/);
      assert.equal((await shown(speech.id)).phase, "running");
      assert.match(
        await said(...plan, "--after", speech.id),
        /warning: train \(0x\w+\) is a run of another project, \S+speech\./,
      );
    });

    await t.test(
      "keeps a chosen name for the whole account, and does not advise stopping the other run",
      async () => {
        const text = await said("run", "train.sh", ...SMALL, "--name", "train");
        assert.match(text, /Another project has a run called train: 0x.* from \S+speech .*--name/);
        assert.doesNotMatch(text, /--replace|dekuper stop/);
      },
    );

    await t.test("runs both, even with --replace", async () => {
      assert.match(await said("run", "train.sh", ...SMALL, "--replace"), /trained the vision model/);
      assert.equal((await shown(speech.id)).phase, "running");
    });

    await t.test("means this project's ended run before the other's active one", async () => {
      assert.notEqual((await shown("train")).id, speech.id);
      const stopped = await said("stop", "train");
      assert.match(stopped, /has ended already/);
      assert.doesNotMatch(stopped, /Still running/);
      assert.match(await said("list"), /RUN PROJECT ID .* train vision 0x.* train speech 0x/);
      assert.equal((await shown(speech.id)).phase, "running");
      for (const flags of [
        ["--after", "train"],
        ["--input", "run://train/model"],
      ]) {
        const text = await said("plan", "train.sh", ...SMALL, "--name", "eval", ...flags);
        assert.doesNotMatch(text, /another project|error:/);
      }
    });

    await t.test("takes a changed run in another clone for a namesake", async () => {
      enter(".");
      git("clone", "speech", "clone");
      enter("clone");
      writeFileSync("train.sh", "sleep 601");
      assert.match(
        await said("run", "train.sh", ...SMALL),
        /train is still running, and the task has changed/,
      );
      await market.run(["stop", "train", "--now"]);
    });
  });
});

const TRAINING = `from=$(cat $CHECKPOINT_DIR/step 2>/dev/null || echo 0)
for step in $(seq $((from + 1)) $1); do echo "step $step loss $((100 - step)).5"; echo $step > $CHECKPOINT_DIR/step; done`;

interface Training {
  readonly cost: string;
  readonly figures: { loss: { step: number }[] };
  readonly folder: string;
  readonly id: string;
  readonly training: { cost: string; runs: { id: string; cost: string; changes: { setting: string }[] }[] };
}

describe("a training that is resumed", () => {
  market.attach();

  it("continues on its machine, and is shown as one", async (t) => {
    const machines = [
      { gpus: 2, gpuModel: "A40", vCpus: 16, memoryMiB: 65_536, storageMiB: 512_000, count: 1 },
    ];
    await market.addNode("GPUs", 60_000n, { machines });
    newProject("study", TRAINING);
    await said("run", "train.sh", ...SMALL, "--gpu", "A40", "--env", "LR=0.1", "--", "4");
    const first = await shown<Training>("train");

    await t.test("takes the settings of the run that saved, not of a later try that did not", async () => {
      await said("run", "train.sh", ...SMALL.with(1, "2"), "--gpu", "0", "--", "0");
      const text = await said("run", "train.sh", "--resume", "--env", "LR=0.01", "--", "8");
      assert.match(text, /Keeping the resumed run's settings: --gpu A40 --cpu 1 /);
      assert.match(text, /step 5 loss/);
    });

    await t.test("has one curve, the total cost and the changed settings", async () => {
      const { figures, training, cost, id } = await shown<Training>("train");
      assert.deepEqual(
        figures.loss.map(({ step }) => step),
        [1, 2, 3, 4, 5, 6, 7, 8],
      );
      assert.deepEqual(
        training.runs.map((run) => run.id),
        [first.id, id],
      );
      assert.equal(BigInt(training.cost), BigInt(first.cost) + BigInt(cost));
      const text = await said("show", "train");
      assert.match(text, /total [\d.]+ \w+ for 2 runs/);
      assert.match(text, /command: … train\.sh 4 → … train\.sh 8 \$LR: 0\.1 → 0\.01/);
    });

    await t.test("reads an earlier run's curve from its provider once its folder is deleted", async () => {
      rmSync(first.folder, { recursive: true });
      assert.equal((await shown<Training>("train")).figures.loss.length, 8);
    });

    await t.test("keeps that curve and the total once the earlier run is deleted", async () => {
      const before = await shown<Training>("train");
      await said("delete", first.id, "--yes");
      const { figures, training } = await shown<Training>("train");
      assert.deepEqual([figures, training.cost], [before.figures, before.training.cost]);
      assert.match(await said("show", "train"), /succeeded, deleted/);
    });

    await t.test("takes the machine and the flags along to another clone", async () => {
      enter(".");
      git("clone", "study", "clone");
      enter("clone");
      const { id } = await shown<Training>("train");
      assert.match(
        await said("plan", "train.sh", "--resume"),
        new RegExp(`--resume=${id.slice(0, 10)} takes that of`),
      );
      assert.match(
        await said("plan", "train.sh", `--resume=${id.slice(0, 10)}`),
        /Keeping the resumed run's settings: --gpu A40 --cpu 1 .*--env LR.* -- 8/,
      );
    });

    await t.test(
      "takes GPUs that came from the script's task file, although that has changed since",
      async () => {
        enter("study");
        await said("run", "train.sh", "--gpu", "2x A40", ...SMALL, "--name", "other", "--", "0");
        await said("run", "train.sh", ...SMALL, "--name", "wide", "--", "1");
        rmSync("train.task.yaml");
        assert.match(await said("plan", "train.sh", "--resume=wide"), /settings: --gpu '2x A40' /);
      },
    );
  });
});
