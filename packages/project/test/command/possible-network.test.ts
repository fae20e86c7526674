import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { folderOf } from "../../../client/test/bundle-builder.ts";
import { possibleNetworkIn } from "../../src/command/possible-network.ts";
import { readCommandSources } from "../../src/command/sources.ts";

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
