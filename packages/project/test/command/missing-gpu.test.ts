import { equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { folderOf } from "../../../client/test/bundle-builder.ts";
import { missingGpuWarnings } from "../../src/command/missing-gpu.ts";

async function warns(code: string, fields = {}): Promise<boolean> {
  const file = parseTaskFile(JSON.stringify({ command: "python a.py", duration: "1m", ...fields }));
  return (await missingGpuWarnings(file, folderOf({ "a.py": "import model", "model.py": code }))).length > 0;
}

describe("the plan's advice to add a GPU", () => {
  it("appears if the command, or any code that it reaches, asks for one", async () => {
    for (const code of [
      "torch.cuda.is_available()",
      "x.to('cuda:0')",
      "x.cuda()",
      "Accelerator()",
      "import jax",
    ])
      equal(await warns(code), true, code);
    equal(await warns("", { command: "python a.py --device cuda" }), true);
  });

  it("is absent for comments, and once the user has chosen", async () => {
    equal(await warns("import torch  # x.cuda()"), false);
    for (const fields of [{ gpu: 0 }, { gpu: 1 }, { command: "python a.py --device=cpu" }])
      equal(await warns("x.cuda()", fields), false);
  });
});
