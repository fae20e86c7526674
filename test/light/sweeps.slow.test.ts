/** A sweep is a group of runs: repeating it pays only for what is missing, and commands take its name. */

import assert from "node:assert/strict";
import { readdirSync, rmSync } from "node:fs";
import { after, describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { renderGeneratedTaskFile } from "../../cli/src/task/generated-file.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { jsonHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();

const network = await TestMarket.open({ mode: "light", providers: 2 });
after(() => network[Symbol.asyncDispose]());

interface Sweep {
  readonly cost: string;
  readonly trials: { name: string; cost: string; values: Record<string, string>; problem?: unknown }[];
  readonly sweep: { trials: { name: string; action: string }[]; unseenInputs: string[] };
}

/** Returns all that a command prints, on one line. */
async function said(user: User, args: readonly string[], exitCode = 0): Promise<string> {
  const program = user.start("--yes", ...args);
  await program.output(exitCode);
  return (program.stderr() + program.stdout()).replace(/\s+/g, " ");
}

const actionsOf = ({ sweep }: Sweep): string[] => sweep.trials.map(({ name, action }) => `${action} ${name}`);
const countOrders = async (user: User): Promise<number> => (await jsonHere<object[]>(user, "list")).length;

describe("a sweep", { concurrency: 2 }, () => {
  it("keeps its trials when it is widened, and is one thing for other commands", async (t) => {
    const { user, session } = await network.consumer();
    // The results are inside the project, in a folder that git ignores and that does not exist yet.
    user.write({ ".gitignore": "results/\ncollect.yaml\n", code: "" });
    await user.shell("git init -q").output();
    const command = "echo step 1 loss 0.$A$B; echo $A$B >model; echo $A >score-$A$B";
    const file = user.task("fit", command, { inputs: ["."] });
    await user.run("run", file, "--wait", "--env", "A=0", "--env", "B=0", "--to", "results/smoke");
    rmSync(user.path("results"), { recursive: true });
    await user.run("run", file, "--sweep", "A=1,3", "--sweep", "B=5", "--to", "results/grid");
    user.write({ "other.task.yaml": renderGeneratedTaskFile(parseTaskFile("duration: 1m"), "dekuper run") });
    const widened = [file, "--sweep", "B=5", "--sweep", "A=3,2,1", "--duration", "20m"];

    await t.test("the plan and the launch have only the new value", async () => {
      const expected = ["keep fit-2", "launch fit-3", "keep fit-1"];
      assert.deepEqual(actionsOf(await user.json<Sweep>("plan", ...widened)), expected);
      const text = await said(user, ["run", ...widened, "--to", "results/grid"]);
      assert.match(
        text,
        /Keeping what has succeeded: fit-2 \(B=5 A=3\), fit-1 .* The trial to launch costs .* Total: /,
      );
      assert.equal(await countOrders(user), 4);
      assert.deepEqual(
        [1, 2, 3].map((at) => user.read(`results/grid/fit-${at}/output/model`)),
        ["15\n", "35\n", "25\n"],
      );
    });

    await t.test("its name means the sweep, and not the single run before it", async () => {
      const { trials, cost } = await jsonHere<Sweep>(user, "show", "fit");
      assert.deepEqual(
        trials.map(({ name }) => name),
        ["fit-1", "fit-3", "fit-2"],
      );
      assert.equal(
        BigInt(cost),
        trials.reduce((sum, trial) => sum + BigInt(trial.cost), 0n),
      );
      assert.equal((await session.dekuper.findGroup("fit")).members.length, 3);
      assert.match(
        await said(user, ["logs", "fit"]),
        /fit-1 \| step 1 loss 0\.15 .*fit-3 \| step 1 loss 0\.25/,
      );
      await assert.rejects(session.dekuper.find("fit"), { hint: /fit-1 \(A=1 B=5\), fit-2/ });
      assert.equal((await user.json<{ isVerified: boolean }>("verify", "results/grid")).isVerified, true);
      const python = 'import dekuper; print([run.name for run in dekuper.find_group("fit").runs()])';
      assert.match(await user.python(python).output(), /'fit-1', 'fit-3', 'fit-2'/);
    });

    await t.test("a fetched copy can be deleted without a loss", async () => {
      await user.run("fetch", "fit", "--to", "results/copy");
      assert.equal(user.read("results/copy/fit-3/output/model"), "25\n");
      rmSync(user.path("results/copy"), { recursive: true });
      const repeated = await user.json<Sweep>("run", ...widened, "--to", "results/grid");
      assert.deepEqual(actionsOf(repeated), ["keep fit-2", "keep fit-3", "keep fit-1"]);
    });

    await t.test("a later run gets the files of all trials", async () => {
      const collect = user.task("collect", "echo got $(cat score-* fit-*/model models/*); test ! -e model", {
        inputs: [{ from: "run://fit/model", to: "models" }],
      });
      const text = await said(user, ["run", collect, "--after", "fit", "--wait", "--to", "results/all"]);
      assert.match(text, /Several trials wrote model\..* got 1 2 3 15 35 25 15 35 25/);
    });

    await t.test("--rerun pays again, and sets the earlier result aside", async () => {
      const again = ["run", file, "--sweep", "A=1", "--sweep", "B=5", "--rerun"];
      assert.deepEqual(actionsOf(await user.json<Sweep>(...again)), ["launch fit-1"]);
      assert.equal(user.read("results/grid/fit-1/output/model"), "15\n");
      assert.match(readdirSync(user.path("results/grid/earlier")).join(), /^fit-1-\w{8}$/);
    });
  });

  it("is extended and stopped as a whole, fails what waits for it, and resumes each trial from its own save", async () => {
    const { user } = await network.consumer();
    const script = `cd $CHECKPOINT_DIR; if [ -e save ]; then echo resumed $(cat save); exit; fi
      echo $X >save; echo step 1 loss 1; [ $X = a ] || { ${HOLD}; }`;
    const sweep = ["run", user.task("long", script), "--sweep", "X=a,b,c"];
    await user.run(...sweep, "--detach");
    for (const name of ["long-2", "long-3"]) await user.untilLogged(name, /step 1/);
    await user.run("attach", "long-1");
    const waiting = user.start("run", user.task("next", "true"), "--after", "long", "--yes");
    await waiting.until(/long \(3 trials\); waits unbilled/);
    const extended = await user.json<Sweep>("extend", "long", "1m", "--yes");
    assert.deepEqual(
      extended.trials.map(({ name }) => name),
      ["long-2", "long-3"],
    );
    assert.equal((await user.json<Sweep>("stats", "long")).trials.length, 2);
    await user.run("stop", "long");
    assert.notEqual(await waiting.ended, 0);
    assert.match(waiting.stderr(), /long-\d \S+ did not succeed/);
    assert.match(
      await said(user, ["attach", "long"], 1),
      /next: .*dekuper run long\.yaml --resume .*--sweep X=a,b,c/,
    );
    const resumed = await user.json<Sweep>(...sweep, "--resume");
    assert.deepEqual(actionsOf(resumed), ["keep long-1", "resume long-2", "resume long-3"]);
    assert.match(
      user.read("long-sweep/long-2/log") + user.read("long-sweep/long-3/log"),
      /resumed b.*resumed c/s,
    );
  });
});

describe("a sweep with a failure", { concurrency: 2 }, () => {
  it("ignores its own logs, notices edited settings, and runs only that trial after a fix", async (t) => {
    const { user } = await network.consumer();
    user.write({
      "fit.sh": "[ $N != 2 ] || exit 3; echo step 1 val_loss 0.$N",
      "conf/mnli.task.yaml": "lr: 1",
    });
    // A record cannot compare a project with a link file by file.
    await user.shell("git init -q; ln -s fit.sh link").output();
    const sweep = [user.task("fit", "sh fit.sh", { inputs: ["."] }), "--sweep", "N=1..3"];
    const planned = (...flags: string[]) => user.json<Sweep>("plan", ...sweep, ...flags).then(actionsOf);
    await user.shell(`dekuper run ${sweep.join(" ")} --yes 2>errors | tee log >/dev/null`).output();

    await t.test(
      "the failure is printed when it happens, and the sweep has one row in the list",
      async () => {
        assert.match(user.read("errors"), /^✗ fit-2 \(N=2\): /m);
        assert.match(user.read("log"), /dekuper run .*--only-failed/);
        assert.match(
          await user.run("list"),
          /^RUN .*\nfit +3 trials +2 succeeded, 1 failed .*\n\nnext: dekuper show fit\n/,
        );
      },
    );

    await t.test(
      "its logs and its table are no change, but a settings file is, whatever its name",
      async () => {
        await user.shell("dekuper show fit --csv >table.csv").output();
        assert.deepEqual(await planned(), ["keep fit-1", "launch fit-2", "keep fit-3"]);
        user.write({ "conf/mnli.task.yaml": "lr: 2" });
        const text = await said(user, ["plan", ...sweep]);
        assert.match(text, /changed code.*fit-1.* Changed files: conf\/mnli\.task\.yaml\. .*--only-failed/);
      },
    );

    await t.test("the mended trial joins the others, and the table has each one's code", async () => {
      user.write({ "fit.sh": "echo step 1 val_loss 0.0$N" });
      const mended = await user.json<Sweep>("run", ...sweep, "--only-failed");
      assert.deepEqual(actionsOf(mended), ["keep fit-1", "launch fit-2", "keep fit-3"]);
      assert.equal(await countOrders(user), 4);
      assert.match(
        await user.run("show", "fit"),
        /CODE .*\nfit-2 +2 +0\.02 .* v2 .*\nfit-1 .* v1 .*\nfit-3 .* v1 /,
      );
      assert.match(user.read("fit-sweep/fit-2/log"), /0\.02/);
      assert.match(readdirSync(user.path("fit-sweep/earlier")).join(), /^fit-2-\w{8}$/);
    });
  });

  it("as a list, runs each line in the folder where it was typed, and only an edited line again", async () => {
    const { user } = await network.consumer();
    const lines = ["# evaluations", "cat ../data/a,b >out", "", "sh score.sh \\", "  2; pwd >>out", "ehco 3"];
    user.write({
      ".gitignore": "data/\n",
      "data/a,b": "ignored by git\n",
      "sub/score.sh": "echo score $1 >out",
      "sub/evals.txt": lines.join("\r\n"),
    });
    await user.shell("git init -q").output();
    const inside = user.with({ project: user.path("sub") });
    const flags =
      "--commands evals.txt --max-parallel 2 --image busybox --cpu 1 --memory 256Mi --storage 1Gi";
    const text = await said(inside, ["run", ...flags.split(" ")], 1);
    assert.match(text, /✗ evals-3 \(ehco 3\): .*not found.* JOB COMMAND COST RESULT evals-1 cat /);
    assert.equal(inside.read("evals-sweep/evals-1/output/sub/out"), "ignored by git\n");
    assert.match(inside.read("evals-sweep/evals-2/output/sub/out"), /^score 2\n.*\/sub\n$/);
    inside.write({ "evals.txt": lines.join("\n").replace("ehco", "echo") });
    const mended = await inside.json<Sweep>("run", ...flags.split(" "));
    assert.deepEqual(actionsOf(mended), ["keep evals-1", "keep evals-2", "launch evals-4"]);
    const shown = await inside.run("show", "evals");
    assert.doesNotMatch(shown, /ehco|failed/);
    assert.match(shown, /^Total: .*, with 0\.\d+ dUSD for lines that you have edited or removed$/m);
  });
});

describe("a sweep whose trials fail alike", { concurrency: 2 }, () => {
  const FLAGS = ["--sweep", "N=1..11", "--max-parallel", "2"];

  it("launches only some, and the line that it prints launches all", async () => {
    const { user } = await network.consumer();
    const file = user.task("fit", "echo $N >n; echo 'ImportError: no helpers'; exit 1");
    assert.match(
      await said(user, ["run", file, ...FLAGS], 1),
      /Not launched, because .*ImportError: no helpers/,
    );
    const shown = await user.run("show", "fit");
    const [line = ""] = /dekuper run .*--allow failing-alike/.exec(shown) ?? assert.fail(shown);
    await user.shell(`${line} --yes >again || true`).output();
    assert.match(user.read("again"), /All trials: The command failed/);
  });

  it("launches only some if a script file hides their crash", async () => {
    const { user } = await network.consumer();
    user.write({ "fit.sh": "pyhton fit.py --n $N\necho done\n" });
    const file = user.task("fit", "sh fit.sh", { inputs: ["fit.sh"] });
    assert.match(await said(user, ["run", file, ...FLAGS], 1), /incomplete.*Not launched, because .*pyhton/);
  });

  const exempt = {
    "for lack of memory": "echo 'torch.OutOfMemoryError: CUDA out of memory.'",
    "after a step": "echo 'epoch 1 loss 0.5'; echo 'KeyError: 3'",
  };
  for (const [name, command] of Object.entries(exempt))
    it(`launches all if they fail ${name}`, async () => {
      const { user } = await network.consumer();
      const file = user.task("fit", `echo $N >n; ${command}; exit 1`);
      assert.match(await said(user, ["run", file, ...FLAGS], 1), /All trials: The command failed/);
    });
});
