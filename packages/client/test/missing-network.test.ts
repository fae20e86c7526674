import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { TaskSpec } from "@dekuper/protocol";
import { missingNetworkOf } from "../src/task/missing-network.ts";
import { folderOf } from "./bundle-builder.ts";

type Task = Partial<Pick<TaskSpec, "setup" | "env" | "network">>;
const missing = (command: string, files: Record<string, string> = {}, task: Task = {}) =>
  missingNetworkOf({ command: ["sh", "-c", command], env: {}, ...task }, folderOf(files));
const added = async (...from: Parameters<typeof missing>) => (await missing(...from))?.add;

describe("a task without the network that it needs", () => {
  it("is recognised by its command, its setup, and the scripts that they name", async () => {
    const files = {
      "src/sft.py": "import wandb\nmodel = AutoModel.from_pretrained(args.model)\n",
      "other.py": 'requests.get("https://never.example.org")',
    };
    const setup =
      "pip install -q peft trl\ngit clone https://github.com/a/b\ncurl -s https://data.example.org/x";
    assert.deepEqual(await missing("python3 src/sft.py", files, { setup }), {
      place: "setup",
      sign: "pip install",
      add: ["*"],
    });
    const sources = "git clone https://github.com/a/b\ncurl -s https://data.example.org/x";
    assert.deepEqual(await added("python3 src/sft.py", files, { setup: sources }), [
      ...["github", "data.example.org", "wandb", "huggingface"],
    ]);
    assert.deepEqual(await missing("python3 src/sft.py", files, { network: ["huggingface"] }), {
      place: "src/sft.py",
      sign: "import wandb",
      add: ["wandb"],
    });
  });

  it("is not reported if the task needs no other hosts", async () => {
    const local = 'AutoModel.from_pretrained("/input/model")\nload_dataset("./data")\n# pip install torch\n';
    assert.equal(await added("python3 a.py", { "a.py": local }), undefined);
    assert.equal(
      await added("pip install --no-index wheels/*.whl; curl http://worker-0:8000/health"),
      undefined,
    );
    assert.equal(await added("pip install a; wget https://x.org", {}, { network: ["*"] }), undefined);
    assert.equal(await added("pip install a", {}, { network: ["mirror"] }), undefined);
    const env = { WANDB_MODE: "offline", HF_HUB_OFFLINE: "1" };
    assert.equal(
      await added("python3 a.py", { "a.py": "import wandb\nload_dataset(name)" }, { env }),
      undefined,
    );
  });
});
