import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { commandOf, restartCommandOf } from "@dekuper/project/command";
import { fileOfRole, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { taskOfTrial } from "../../../packages/client/src/task/trials.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { findTask } from "../../src/task/find-task.ts";
import { taskArgumentsToKeep } from "../../src/task/resumed-flags.ts";
import { withTypedArguments } from "../../src/task/typed-arguments.ts";
import { formatRunCommand } from "../../src/task/typed-task.ts";

const PRINT = { "print.sh": "printf '%s\\0' \"$@\"" };

/** Does what `dekuper run task.yaml -- ARGS` does to a task with these fields. */
async function typed(fields: object, args: readonly string[], sweep?: string[]): Promise<TaskFile> {
  const here = scratchFolder({ "task.yaml": JSON.stringify({ duration: "1h", ...fields }) });
  const found = await findTask(["task.yaml", ...args], { afterDashes: args.length, sweep }, here);
  return (await withTypedArguments(found, undefined)) as TaskFile;
}

function received([program = "", ...words]: readonly string[] = [], env = {}): string[] {
  const options = { cwd: scratchFolder(PRINT), env: { ...process.env, ...env }, encoding: "utf8" } as const;
  return execFileSync(program, words, options).split("\0").slice(0, -1);
}

describe("arguments after a task file", () => {
  const COMMANDS = [
    "sh print.sh",
    "cd . && export A=1\nmkdir -p out\nsh print.sh 2>&1\n",
    ["sh", "print.sh"],
    ["cd .", "sh print.sh"],
    ["sh", "print.sh", "$SWEEP_ARGS"],
    'sh print.sh "$SWEEP_ARGS" | cat; sh -c true',
    "# $SWEEP_ARGS has the arguments\nsh print.sh $SWEEP_ARGS",
  ];

  it("reach the program as typed", async () => {
    const plain = ["algorithm.lr=0.01", "", "a b", "it's", "$HOME", "$(true)", "$&", "*", "#", "--", "é"];
    for (const command of COMMANDS)
      for (const args of [plain, [...plain, "$SWEEP_ARGS", "$ON_RESTART"]]) {
        const file = await typed({ command, onRestart: ["--resume"] }, args);
        assert.deepEqual(received(commandOf(file)?.words), args, String(command));
        if (!String(command).includes("|"))
          assert.deepEqual(received(restartCommandOf(file)), [...args, "--resume"], String(command));
      }
  });

  it("come before a sweep's overrides, and may name its variables", async () => {
    for (const command of COMMANDS) {
      const file = await typed({ command }, ["--seed", "$seed", "$other"], ["seed=1,2", "a.b=3,4"]);
      const trial = taskOfTrial(file, 1, { seed: "1", "a.b": "3" });
      const expected = ["--seed", "1", "$other", "a.b=3"];
      assert.deepEqual(received(commandOf(trial)?.words, trial.env), expected, String(command));
    }
  });

  it("are refused where they might miss the program", async () => {
    for (const [command, message] of [
      ["python train.py | tee log", /would not reach/],
      ["python train.py && cp model.pt /output", /would not reach/],
      ["python train.py && python eval.py", /runs `python train.py` and then `python eval.py`/],
      ["python - <<PY\nprint(1)\nPY", /would not reach/],
      ["python train.py \\", /would not reach/],
      ["for a in 1 2; do python train.py; done", /runs|would not reach/],
      [["bash", "-c", "python train.py"], /would not reach/],
      ['bash -c "python train.py $SWEEP_ARGS"', /a longer text/],
      ["python train.py # add $SWEEP_ARGS here", /a comment/],
    ] as const)
      await assert.rejects(typed({ command }, ["a b"]), { code: "USAGE", message, hint: /\$SWEEP_ARGS/ });
  });

  it("go to the roles that have a place for them", async () => {
    const roles = { trainer: { command: "python a.py $SWEEP_ARGS" }, judge: { command: "python b.py" } };
    const file = await typed({ roles }, ["lr=1"]);
    const commands = Object.keys(roles).map((name) => fileOfRole(file, name).command);
    assert.deepEqual(commands, ["python a.py lr=1", "python b.py"]);
    await assert.rejects(typed({ roles: { ...roles, trainer: roles.judge } }, ["lr=1"]), /has roles/);
  });

  it("reach the command of a SkyPilot file, and a template's", async () => {
    const sky = parseTaskFile("run: sh print.sh", "sky.yaml", "sky", { duration: "1h" });
    const file = await withTypedArguments({ path: "sky.yaml", arguments: { args: ["a b"], here: "." } }, sky);
    assert.equal(file?.translated?.commandText, "sh print.sh 'a b'");
    assert.deepEqual(received(commandOf(file ?? {})?.words), ["a b"]);
    assert.deepEqual((await typed({ template: "pytorch" }, ["a"])).command, [
      "python3",
      "/input/train.py",
      "a",
    ]);
  });

  it("have their paths rewritten and uploaded, as a script's do", async () => {
    const task = "command: python train.py\ninputs: [.]\nduration: 1h";
    const here = scratchFolder({ ".git/HEAD": "", ".gitignore": "data", "data/a": "", "task.yaml": task });
    const found = await findTask(["task.yaml", `data.root=${join(here, "data")}`], { afterDashes: 2 }, here);
    const file = await withTypedArguments(found, undefined);
    assert.equal(file?.command, "python train.py data.root=/input/data");
    assert.deepEqual(file?.inputs?.at(-1), { from: "data", to: "data" });
  });

  it("must follow --, because a second task file is no argument", async () => {
    await assert.rejects(findTask(["a.yaml", "b.yaml"], {}, scratchFolder({ "a.yaml": "" })), {
      hint: "dekuper run a.yaml -- b.yaml",
    });
  });

  it("are repeated by a resume of the same file", () => {
    const line = formatRunCommand(["conf/task.yaml", "lr=1", "a b"], { cpu: "2" }, false);
    assert.deepEqual(taskArgumentsToKeep("./conf/task.yaml", line, {}), ["lr=1", "a b"]);
    assert.deepEqual(taskArgumentsToKeep("other.yaml", line, {}), []);
    assert.deepEqual(taskArgumentsToKeep("a.task.yaml", "dekuper run a.py -- lr=1", {}), []);
    assert.throws(() => taskArgumentsToKeep("task.yaml", line, {}), /the arguments lr=1 'a b'/);
  });
});
