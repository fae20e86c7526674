import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { projectFromFileList } from "../../../src/task/inputs/project-files.ts";
import { unseenProgramIn } from "../../../src/task/project/unseen-program.ts";

const sources = ["a.py", "src/pkg/train.py", "tool/__main__.py"].map((path) => ({ path, text: "" }));
const others = [
  { path: "Makefile", text: "" },
  { path: "build/trainer", text: "" },
  { path: "pyproject.toml", text: '[project.scripts]\nown-fit = "pkg.cli:main"' },
];
const files = {
  ...projectFromFileList(others, async ({ text }) => new TextEncoder().encode(text)),
  installedPackages: async () => [
    { name: "torchtune", path: undefined, modules: [], programs: ["tune"], requires: [] },
  ],
};

const find = (command: string, more: typeof sources = []) =>
  unseenProgramIn(command, { files, folder: "", sources: [...sources, ...more], packages: ["llamafactory"] });

describe("a program whose code the plan cannot read", () => {
  it("is named if a package or the project brings it, or if its arguments name a download", async () => {
    for (const [command, program] of [
      ["trl sft", "trl"],
      ["A=1 uv run litgpt finetune", "litgpt"],
      ["python a.py && trl sft", "trl"],
      ["python -m lm_eval", "lm_eval"],
      ["accelerate launch -m axolotl.cli.train", "accelerate"],
      ["bash -c 'cd src; tune run'", "tune"],
      ["llamafactory-cli train", "llamafactory-cli"],
      ["own-fit", "own-fit"],
      ["./build/trainer", "trainer"],
      ["make train", "make"],
      ["yolo train model=yolo11n.pt", "yolo"],
      ["s5cmd cp s3://bucket/data .", "s5cmd"],
    ] as const)
      assert.equal(await find(command), program, command);
    assert.equal(await find("sh run.sh", [{ path: "run.sh", text: "set -e\ntrl sft" }]), "trl");
  });

  it("is found behind wrappers and variables", async () => {
    for (const command of [
      "seq 3 | xargs -P 2 -I X tune run --seed X",
      "xargs -0 tune run",
      "timeout 1h nice -n 5 env A=1 tune run",
      "find . -name '*.yaml' -exec tune run {} ';'",
      'ARGS="--wait=60 --gres-flags allow-task-sharing"\nCMD="tune run"\nsrun $ARGS $CMD',
      "conda run -n lab tune run",
    ])
      assert.equal(await find(command), "tune", command);
  });

  it("is not the project's own code, ordinary shell syntax or a system tool, whatever its name", async () => {
    for (const command of [
      "torchrun -m pkg.train",
      "python -m tool",
      "uv sync && uv run a.py | tee log",
      "python -c 'print(1)'; python --version; python -m json.tool x",
      'step() { echo "$1"; }\nfor n in $(seq 3); do if [ -e x ]; then step $n; fi; done',
      "case $1 in\nsmall) $PYTHON a.py;;\nesac",
      "N=$(expr 2 \\* 4); jq .lr c.json | xargs echo; ls | xargs -n 1 gzip",
      "srun $SRUN_ARGS hostname; nvidia-smi; lfs quota; never-heard-of --fast",
      "echo see https://example.org; mkdir wandb; curl -O https://example.org/a",
    ])
      assert.equal(await find(command), undefined, command);
  });
});
