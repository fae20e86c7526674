import assert from "node:assert/strict";
import { it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { findTask } from "../../src/task/find-task.ts";
import { applyPackageFlags } from "../../src/task/package-flags.ts";
import { formatRunCommand } from "../../src/task/typed-task.ts";

it("installs --with once for a script, and leaves it out of the script's saved task", async () => {
  const flags = { with: ["einops"] };
  const { file, path, text = "" } = await findTask(["train.py"], flags, scratchFolder({ "train.py": "" }));
  const { setup } = await applyPackageFlags(file ?? assert.fail(), flags, path);
  assert.match(`${setup}`, /^dekuper-install --with einops$/m);
  assert.match(text, /train\.py/);
  assert.doesNotMatch(text, /einops/);
});

it("repeats the package flags in the command that runs a task again", () => {
  const flags = { with: ["numpy<2"], extra: ["a"], apt: ["jq"], setup: ["echo $HOME"] };
  assert.equal(
    formatRunCommand(["task.yaml"], flags, false),
    "dekuper run task.yaml --with 'numpy<2' --extra a --apt jq --setup 'echo $HOME'",
  );
});

it("refuses a line of --setup that no shell can parse", async () => {
  const applied = applyPackageFlags(parseTaskFile("duration: 1h"), { setup: ["echo 'a"] }, "task.yaml");
  await assert.rejects(applied, /not valid shell syntax/);
});
