import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { missingNetworkOf, type ScannedTask } from "../../../src/task/command/missing-network.ts";
import { possibleNetworkIn } from "../../../src/task/command/possible-network.ts";
import { readCommandSources } from "../../../src/task/command/sources.ts";
import { folderOf } from "../../bundle-builder.ts";

type Files = Record<string, string>;
const missing = (command: string, files: Files = {}, task: Partial<ScannedTask> = {}) =>
  missingNetworkOf({ command: ["sh", "-c", command], env: {}, ...task }, folderOf(files));
const added = async (...from: Parameters<typeof missing>) => (await missing(...from))?.add;
const addedFor = (code: string, task?: Partial<ScannedTask>) => added("python3 a.py", { "a.py": code }, task);

describe("a task without the network that it needs", () => {
  it("is recognised by its command, its setup, and the scripts that they start", async () => {
    const files = {
      "src/sft.py":
        'def main():\n  wandb.init(project="a")\n  model = AutoModel.from_pretrained(\n    args.model)\n',
      "run.sh": "cd src\npython3 sft.py --model Qwen/Qwen3-8B",
      "other.py": 'requests.get("https://never.example.org")',
    };
    const sources = "git clone https://github.com/a/b\ncurl -s https://data.example.org/x";
    assert.deepEqual(await missing("sh run.sh", files, { setup: `pip install -q peft trl\n${sources}` }), {
      place: "setup",
      sign: "pip install",
      add: ["*"],
    });
    assert.deepEqual(await added("sh run.sh", files, { setup: sources }), [
      ...["github", "data.example.org", "wandb", "huggingface"],
    ]);
    assert.deepEqual(await missing("sh run.sh", files, { network: ["wandb"] }), {
      place: "src/sft.py",
      sign: 'from_pretrained("Qwen/Qwen3-8B")',
      add: ["huggingface"],
    });
  });

  it("is recognised by a name in a constant, in a default, or behind `python -c`", async () => {
    for (const code of [
      'NAME = "gpt2"\nAutoModel.from_pretrained(NAME)',
      'p.add_argument("--data-set", default="org/set")\nif __name__ == "__main__":\n  load_dataset(args.data_set)',
    ])
      assert.deepEqual(await addedFor(code), ["huggingface"], code);
    assert.deepEqual(await added(`python3 -c 'urlopen("https://a.example.org/x")'`), ["a.example.org"]);
    assert.deepEqual(await addedFor("wandb.init()", { env: { WANDB_MODE: "online" } }), ["wandb"]);
  });

  it("is not reported for a command that needs no other host, or may not run", async () => {
    for (const command of [
      ...[
        "pip install --no-index wheels/*.whl",
        "uv pip install --offline a",
        "pip install \\\n --no-index a",
      ],
      ...[
        "pip install wheels/a.whl",
        "pip install --no-build-isolation -e .",
        "PIP_NO_INDEX=1 pip install a",
      ],
      ...[
        "python3 -c 'import a' || pip install a",
        "pip install a || true",
        "echo pip install a # apt install b",
      ],
      ...["if [ ! -d a ]; then\n wget https://x.org/a\nfi", "[ ! -f a ] && wget https://x.org/a", "cat b.py"],
      ...["curl http://worker-0:8000/health", "cat <<A\npip install a\nA", "pip install -r local.txt"],
      ...["get() {\n wget https://x.org/a\n}", "python3 not-b.py"],
    ])
      assert.equal(
        await added(command, { "local.txt": "--no-index\na", "b.py": "wandb.init()" }),
        undefined,
        command,
      );
    assert.equal(await added("pip install a; wget https://x.org", {}, { network: ["*"] }), undefined);
    assert.equal(await added("pip install a", {}, { network: ["mirror"] }), undefined);
  });

  it("is not reported for code that loads files, or may not run", async () => {
    for (const code of [
      ...["import wandb", "try:\n  import wandb\n  wandb.init()\nexcept ImportError:\n  pass"],
      ...["if args.log:\n  wandb.init()", "if a: wandb.init()", 'wandb.init(mode="offline")'],
      ...['"""Use\nM.from_pretrained("gpt2")\npip install a\n"""', 'x = 1  # M.from_pretrained("gpt2")'],
      ...['print("pip install a, then wandb.init()")', 'def load():\n  return M.from_pretrained("gpt2")'],
      ...['M.from_pretrained("/input/model")', 'load_dataset("./data")', "M.from_pretrained(args.model)"],
      ...['load_dataset("json", data_files="a")', 'M.from_pretrained("gpt2", local_files_only=True)'],
      ...['m.save_pretrained("out")\nM.from_pretrained("out")', "resnet(pretrained=True) if a else b"],
    ])
      assert.equal(await addedFor(code), undefined, code);
    const code = 'wandb.init()\nM.from_pretrained("models/small")';
    const env = { WANDB_MODE: "offline" };
    assert.equal(await addedFor(code, { env: { ...env, HF_HUB_OFFLINE: "1" } }), undefined);
    assert.equal(await addedFor(code, { env, remoteInputs: [{ to: "models/small" }] }), undefined);
    assert.equal(
      await added("python3 a.py", { "a.py": code, "models/small/config.json": "" }, { env }),
      undefined,
    );
  });
});

describe("the hosts that a task may need", () => {
  const possible = async (code: string, network: string[] = []) => {
    const inputs = folderOf({ "train.py": "import data", "data.py": code, "unused.py": "import wandb" });
    return possibleNetworkIn(
      await readCommandSources({ text: "python3 train.py", words: [] }, inputs),
      network,
    );
  };

  it("are found in the modules that it imports, also under a condition", async () => {
    for (const [code, hosts] of [
      ["try:\n  import wandb\nexcept ImportError: pass", ["wandb"]],
      ["def load(name):\n  return M.from_pretrained(name)", ["huggingface"]],
      ["import timm\nimport tiktoken", ["huggingface", "openaipublic.blob.core.windows.net"]],
      ["resnet18(weights=ResNet18_Weights.DEFAULT)", ["pytorch"]],
      ['datasets.CIFAR10("data",\n download=True)', ["*.toronto.edu"]],
      ['datasets.Flowers102("data", download=True)', ["*"]],
      [
        'URL = "https://raw.githubusercontent.com/a"\nB = "http://b.example.org/a"\nrequests.get(URL)',
        ["github", "b.example.org"],
      ],
    ] as const)
      assert.deepEqual(await possible(code), hosts, code);
  });

  it("leave out comments, advice for people, and what the task has", async () => {
    const code =
      '"""See https://a.example.org."""\n# import wandb\nraise Error("pip install a")\nrequests.get(url)';
    assert.deepEqual(await possible(code), []);
    assert.deepEqual(await possible('PAPER = "https://a.example.org"\nMNIST(root, download=False)'), []);
    assert.deepEqual(await possible("import timm\nimport wandb", ["wandb"]), ["huggingface"]);
  });
});
