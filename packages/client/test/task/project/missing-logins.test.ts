import { deepEqual, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { findMistakes } from "../../../src/task/project/mistakes.ts";
import { folderOf } from "../../bundle-builder.ts";
import { kindsOf, withEnvFile } from "../../prepared.ts";

async function variablesFor(code: string, command = "python a.py", env = {}): Promise<string[]> {
  const file = parseTaskFile(JSON.stringify({ command, duration: "1m" }));
  const inputs = folderOf({ "a.py": code, "keys.py": "wandb.login(key=KEY)" });
  const warnings = await findMistakes(file, inputs, () => false, env);
  return warnings.map(({ message }) => /`--env (\w+)`/.exec(message)?.[1] ?? message);
}

describe("the plan's warning about a login", () => {
  it("names the variable if a call or a flag is certain to need it", async () => {
    for (const [code, command] of [
      ['run = wandb.init(project="a")\ntok.pad_token = tok.eos_token\nmodel.push_to_hub("a")'],
      ['def main():\n  Arguments(report_to="wandb",\n    push_to_hub=True)'],
      ["", "trl sft --report_to wandb --push_to_hub"],
      ["", "wandb agent a && hf upload a"],
    ] as const)
      deepEqual(await variablesFor(code, command), ["WANDB_API_KEY", "HF_TOKEN"], command ?? code);
  });

  it("is absent if the call is uncertain, offline, or has another login", async () => {
    for (const [code, command, env] of [
      ["import wandb\nif args.log:\n  wandb.init()"],
      ['print("call wandb.init()")\n# model.push_to_hub()'],
      ['wandb.init(mode="offline")\nmodel.push_to_hub("a", token=mine)'],
      ["import keys\nwandb.init()"],
      ["wandb.init()", "WANDB_MODE=offline python a.py"],
      ["wandb.init()", "python a.py", { WANDB_MODE: "disabled" }],
      ["", "trl sft --push_to_hub False"],
    ] as const)
      deepEqual(await variablesFor(code, command, env), [], code);
  });

  it("counts a key from `envFile`, and never takes one from the shell unasked", async () => {
    const setup = "setup: wandb sync";
    ok(!kindsOf(await withEnvFile("WANDB_API_KEY=mine", {}, setup)).includes("login-missing"));
    const task = await withEnvFile("A=1", { WANDB_API_KEY: "mine" }, setup);
    ok(kindsOf(task).includes("login-missing") && !("WANDB_API_KEY" in task.spec.env));
  });
});
