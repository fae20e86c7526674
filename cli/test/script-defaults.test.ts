import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { Market } from "@dekuper/client";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { findTask, saveTask } from "../src/consumer/script.ts";
import { withEnvFlags } from "../src/running/task-flags.ts";

async function taskOf(files: Record<string, string>, gpu?: string, machines: object[] = []) {
  const market = { nodes: async () => [{ offer: { machines } }] } as unknown as Market;
  const { file } = await findTask(
    [join(scratchFolder({ "train.py": "", ...files }), "train.py")],
    { gpu },
    market,
  );
  return file ?? assert.fail();
}

describe("the new task file of a Python script", () => {
  it("opens the hosts that pip names, and all hosts if it cannot know them", async (t) => {
    const networkOf = async (text: string, name = "requirements.txt") =>
      (await taskOf({ [name]: text })).network;
    const usual = (await networkOf("peft")) ?? [];
    const help = execFileSync("python3", ["-I", "-m", "pip", "--isolated", "install", "--help"], {
      env: { ...process.env, PIP_CONFIG_FILE: "/dev/null" },
    });
    assert.ok(usual.length === 2 && `${help}`.includes(`https://${usual[0]}/simple`), `${usual}`);
    assert.deepEqual(await networkOf("a @ git+https://github.com/a/b"), [...usual, "github"]);
    const project = '[project]\n[project.urls]\nhome = "https://example.org"\n';
    assert.deepEqual(await networkOf(project, "pyproject.toml"), usual);
    for (const text of ["-i https://index.example.org\na", "-r base.txt"])
      assert.deepEqual(await networkOf(text), ["*"]);
    t.mock.property(process, "env", { PATH: "/nonexistent" });
    assert.deepEqual(await networkOf("peft"), ["*"]);
  });

  it("installs the project's packages with uv", async () => {
    const { network: usual } = await taskOf({ "requirements.txt": "a" });
    const lock =
      'source = { registry = "https://me:pw@Index.example.org/simple" }\nurl = "https://files.example.org/a.whl"';
    for (const [files, line, network] of [
      [{ "requirements.txt": "peft\n" }, "uv pip install --system -r requirements.txt", usual],
      [
        { "requirements.txt": "--no-index\n-f wheels # https://example.org\nloss" },
        "uv pip install --system --no-index -r requirements.txt",
        undefined,
      ],
      [{ "pyproject.toml": "[project]\n" }, "uv pip install --system -r pyproject.toml", usual],
      [{ "pyproject.toml": "[build-system]\n[project]\n" }, "uv pip install --system -e .", usual],
      [
        { "pyproject.toml": "[project]", "requirements.txt": "a", "uv.lock": lock },
        "uv sync --frozen",
        ["files.example.org", "index.example.org"],
      ],
    ] as const) {
      const file = await taskOf(files);
      assert.ok(String(file.setup).split("\n").includes(line), String(file.setup));
      assert.deepEqual(file.network, network);
    }
  });

  it("lets uv download Python if a locked project may need another than the image has", async () => {
    const networkOf = async (python: string, more = {}) => {
      const lock = `version = 1\nrequires-python = "${python}"\nurl = "https://files.example.org/a.whl"`;
      return (await taskOf({ "pyproject.toml": "[project]", "uv.lock": lock, ...more })).network;
    };
    for (const python of ["==3.10.*", ">=3.14", ">=3.9, <3.12"])
      assert.deepEqual(await networkOf(python), ["files.example.org", "github"], python);
    assert.deepEqual(await networkOf(">=3.9", { ".python-version": "3.9\n" }), [
      "files.example.org",
      "github",
    ]);
    for (const python of [">=3.9", ">=3.10, <4"])
      assert.deepEqual(await networkOf(python), ["files.example.org"], python);
  });

  it("installs and opens nothing if the project names no package", async () => {
    const { setup, network } = await taskOf({
      "requirements.txt": "# none\n",
      "pyproject.toml": "[tool.ruff]\n",
    });
    assert.deepEqual([setup, network], [undefined, undefined]);
  });

  it("grows with the GPUs, within their share of a usual machine", async () => {
    const box = { gpus: 4, gpuModel: "L40S", vCpus: 20, memoryMiB: 100 * 1024, storageMiB: 2_000 * 1024 };
    const sizeOf = async (gpu?: string) => {
      const { cpu, memory, storage } = (
        await taskOf({}, gpu, [box, { ...box, gpuModel: "T4", vCpus: 2, memoryMiB: 8_192 }])
      ).resources;
      return `${cpu} ${memory} ${storage}`;
    };
    assert.equal(await sizeOf(), "2 8Gi 10Gi");
    assert.equal(await sizeOf("8x H100"), "64 256Gi 800Gi");
    assert.equal(await sizeOf("2x L40S"), "8 40Gi 200Gi");
    assert.equal(await sizeOf("T4"), "2 8Gi 100Gi");
  });

  it("starts a distributed script with torchrun, also when its arguments change", async () => {
    const trainer = "from transformers import Trainer\nTrainer(model).train()";
    for (const [source, gpu, program] of [
      ["dist.init_process_group('nccl')", "1", "torchrun"],
      ["dist.init_process_group('nccl')", undefined, "python3"],
      ["# dist.init_process_group('nccl')", "2", "python3"],
      ["init_process_group('nccl')\nmp.spawn(main)", "2", "python3"],
      [trainer, "2", "torchrun"],
      [trainer, "1", "python3"],
      [`${trainer}\nload(device_map="auto")`, "2", "python3"],
    ] as const)
      assert.equal((await taskOf({ "train.py": source }, gpu)).command, `${program} train.py`, source);
    const script = join(scratchFolder({ "a.py": "init_process_group()" }), "a.py");
    await saveTask(await findTask([script], { gpu: "2" }), () => undefined);
    assert.equal((await findTask([script, "--lr", "1"], {})).file?.command, "torchrun a.py --lr 1");
  });
});

describe("--env", () => {
  it("wins over the task file, and takes a bare name from the user's environment", async () => {
    const file = await taskOf({});
    const flags = ["A=b=c", "OWN", "EMPTY="];
    assert.deepEqual(withEnvFlags({ ...file, env: { A: 1, B: 2 } }, flags, { OWN: "x" }).env, {
      A: "b=c",
      B: 2,
      OWN: null,
      EMPTY: "",
    });
    assert.deepEqual(withEnvFlags({ ...file, env: ["A", "B=1"] }, flags, { OWN: "x" }).env, [
      "B=1",
      ...flags,
    ]);
    assert.throws(() => withEnvFlags(file, ["OWN"], {}), { code: "ENV_MISSING", message: /^--env OWN/ });
    assert.throws(() => withEnvFlags(file, ["=secret"], {}), { code: "USAGE" });
  });
});
