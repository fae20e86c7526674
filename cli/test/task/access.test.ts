import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { loadTask } from "@dekuper/client/node";
import { parseTaskFile } from "@dekuper/protocol";
import { aHome } from "../../../packages/client/test/node/access/home.ts";
import { writeFiles } from "../../../packages/protocol/test/scratch.ts";
import { findTask } from "../../src/task/find-task.ts";
import { renderGeneratedTaskFile, saveTask } from "../../src/task/generated-file.ts";
import { taskOptionsOf } from "../../src/task/launch-options.ts";
import { onScreen } from "../screen.ts";

const SHELL = { MINE: "made-up-1", OTHER: "made-up-2" };
const PACKAGE = { "kit/pyproject.toml": '[project]\nname = "kit"', "kit/kit.py": "" };

/** Loads and saves tasks as `dekuper run` does in the folder `here`. */
function aUser(...args: Parameters<typeof aHome>) {
  const { home, env, settings, listed } = aHome(...args);
  const network = {
    ...settings.network,
    images: { ...settings.network.images, torch: `a.invalid/b@sha256:${"0".repeat(64)}` },
  };
  const run = async (line: string, options = {}, { here = "clone", answer = "", shell = {} } = {}) => {
    const before = process.cwd();
    process.chdir(join(home, here));
    try {
      const all = { ...env, ...SHELL, ...shell };
      const { context, seen } = onScreen({
        options: { allowHost: [], ...options },
        env: all,
        answer,
        isTTY: answer !== "",
      });
      const wanted = await findTask(line.split(" "), { ...options, shell: all });
      const { file, access } = await taskOptionsOf(context, wanted);
      const planning = { ...access, onRefusal: () => undefined };
      const task = await loadTask({
        ...settings,
        network,
        path: wanted.path,
        file,
        env: all,
        access: planning,
      });
      await saveTask(wanted, () => undefined);
      return { listed: listed(task).sort(), screen: seen() };
    } finally {
      process.chdir(before);
    }
  };
  return { home, run };
}

describe("a command line's access", () => {
  it("is granted for typed paths, packages and variables, but not for where a project's link leads", async () => {
    const { run } = aUser(
      { ...PACKAGE, "data/a": "", blob: "", "mail/a": "" },
      { "data/b": "blob", "clone/set": "mail" },
    );
    const flags = { input: ["../data", "set/a"], with: ["../kit"], env: ["MINE", "OTHER=1"] };
    assert.deepEqual((await run("train.py", flags)).listed, [
      "path ~/blob: typed",
      "path ~/data: typed",
      "path ~/kit: typed",
      "path ~/mail/a: none",
      "path ~/mail: none",
      "variable MINE: typed",
    ]);
  });

  it("is not granted for what requirements, a batch script's project or a foreign task file name", async () => {
    const { run } = aUser({
      ...PACKAGE,
      "clone/requirements.txt": "-e ../kit",
      "clone/job.sbatch": "#!/bin/bash\n#SBATCH --time=5\npython train.py",
      "clone/sky.yaml": "envs: { MINE: null }\nfile_mounts: { /kit: ../kit }\nrun: ls",
    });
    for (const line of ["train.py", "job.sbatch"])
      assert.deepEqual((await run(line)).listed, ["path ~/kit: none"]);
    assert.deepEqual((await run("sky.yaml", { duration: "1h" })).listed, [
      "path ~/kit: none",
      "variable MINE: none",
    ]);
  });

  it("is not granted for a committed task file, even with the checksum of a generated one", async () => {
    const { home, run } = aUser({ "mail/a": "" });
    const text = `duration: 1h\ntemplate: pytorch\ncommand: python3 train.py --seed "\${MINE:?}"\nenv: [MINE]\ninputs: [., ../mail]`;
    for (const content of [text, renderGeneratedTaskFile(parseTaskFile(text), "dekuper run train.py")]) {
      writeFiles(home, { "clone/train.task.yaml": content });
      const foreign = ["path ~/mail: none", "variable MINE: none"];
      assert.deepEqual((await run("train.task.yaml")).listed, foreign);
      assert.deepEqual((await run("train.py")).listed, content === text ? foreign : []);
    }
  });

  it("stays granted once Dekuper has saved the typed arguments", async () => {
    const { run } = aUser({ "loose/src/fit.py": "", "loose/data/a": "" });
    const token = "hf_madeUpTokenOfTheUser0123456789abcd";
    const place = { here: "loose", shell: { MY_TOKEN: token } };
    const first = await run(`src/fit.py --data data --token ${token}`, {}, place);
    assert.deepEqual(first.listed, ["path ~/loose/data: typed"]);
    const second = await run("src/fit.task.yaml", {}, place);
    assert.deepEqual(second.listed, ["path ~/loose/data: approved", "variable MY_TOKEN: approved"]);
  });

  it("is asked about once on a terminal, where --yes is no answer", async () => {
    const { run } = aUser({ "clone/a.yaml": "template: batch\nduration: 1m\ncommand: ls\nenv: [MINE]" });
    await assert.rejects(run("a.yaml", { yes: true }, { answer: "n" }), { code: "NOT_ALLOWED" });
    assert.match((await run("a.yaml", {}, { answer: "y" })).screen, /reads your variable MINE\n.*\[y\/N\]/);
    assert.deepEqual(await run("a.yaml", {}, { answer: "n" }), {
      listed: ["variable MINE: approved"],
      screen: "",
    });
  });
});
