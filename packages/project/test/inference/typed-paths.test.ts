import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { homedir } from "node:os";
import { relative } from "node:path";
import { describe, it } from "node:test";
import { projectFiles } from "../../../client/src/node/project-files.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { inferTask } from "../../src/inference/infer-task.ts";
import { resolveCommandPaths } from "../../src/inference/typed-paths.ts";

const OVERRIDES = [
  "~callbacks.stop",
  "~trainer/logger",
  "~db=mysql",
  "resume=~",
  "--filter=~slow",
  "gpus=[0, 1]",
  '+note="a & b"',
  `out=\${root}/x`,
  "outputs=[a/b,c/d]",
  "save={dir: a/b}",
  "opt={lr: 1e-3}",
];

describe("the rewriting of arguments", () => {
  const root = scratchFolder({ "src/a.yaml": "1", "src/~b.yaml": "1" });
  const files = projectFiles(root);
  const rewritten = async (words: readonly string[], startsElsewhere = false): Promise<readonly string[]> =>
    (await resolveCommandPaths(files, words, "src", startsElsewhere)).words;

  it("passes Hydra's overrides to the program as typed, without a warning", async () => {
    const { file, warnings } = await inferTask({ files, command: ["printf", "%s|", ...OVERRIDES] });
    assert.equal(`${execFileSync("sh", ["-c", String(file.command)])}`, `${OVERRIDES.join("|")}|`);
    assert.deepEqual(warnings, []);
  });

  it("changes only the paths if the command starts in another folder", async () => {
    assert.deepEqual(
      await rewritten(["fit", ...OVERRIDES, "a.yaml", "~b.yaml", "out=runs/1", "./new"], true),
      [
        "fit",
        ...OVERRIDES,
        "/input/src/a.yaml",
        "/input/src/~b.yaml",
        "out=/input/src/runs/1",
        "/input/src/new",
      ],
    );
  });

  it("follows a path from the home folder into the project, and preserves a trailing slash", async () => {
    assert.deepEqual(
      await rewritten(["fit", `--config=~/${relative(homedir(), root)}/src/a.yaml`, `${root}/runs/`]),
      ["fit", "--config=/input/src/a.yaml", "/input/runs/"],
    );
  });

  it("rewrites the project's paths in a quoted script, and nothing else in it", async () => {
    const script = (at: string): string =>
      `${at}/run.sh a//b ../c "${at}/a b" host:${root} >${at}/log; cd ${at}`;
    assert.deepEqual(await rewritten([script(root)]), [script("/input")]);
  });

  it("counts the paths in a list as inputs, unless they are outputs", async () => {
    const [a, b] = [`${root}/src/a.yaml`, `${root}/src/~b.yaml`];
    const { named } = await resolveCommandPaths(
      files,
      ["fit", `--data=[${a},${b}]`, `--set=out=${a}`, "--save", `${a},${b}`],
      "",
    );
    assert.deepEqual(
      named.map(({ path }) => path),
      ["src/a.yaml", "src/~b.yaml"],
    );
  });

  it("removes an environment's folder only from the program", async () => {
    assert.deepEqual(await rewritten(["/my work/venv/bin/python", "-V"]), ["python", "-V"]);
    assert.deepEqual(await rewritten([".venv/bin/python -V"]), ["python -V"]);
    for (const words of [["CC=/opt/conda/bin/gcc", "make"], ["python -m venv env && env/bin/pip list"]])
      assert.deepEqual(await rewritten(words), words);
  });
});
