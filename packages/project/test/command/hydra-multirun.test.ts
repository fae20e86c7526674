import assert from "node:assert/strict";
import { it } from "node:test";
import { multirunHints } from "../../src/command/hydra-multirun.ts";

const adviceFor = (command: string, script = "import hydra") =>
  multirunHints(command, [script])[0]?.message.replace(/.*: /, "");

it("a plan points from Hydra's multirun to --sweep", () => {
  assert.equal(adviceFor("python run.py -m +algorithm=ia2c algorithm.lr=1,2"), "--sweep algorithm.lr=1,2");
  assert.equal(adviceFor("cd a && python -m train 'seed=range(3)' --multirun"), "--sweep '++seed=range(3)'");
});

it("a plan says nothing of Python's own -m, of a list, or of another program's flag", () => {
  assert.equal(adviceFor("python -m train a=1,2"), undefined);
  assert.equal(adviceFor("python run.py -m 'sizes=[1,2]'"), undefined);
  assert.equal(adviceFor("python run.py -m a=1,2", "import argparse"), undefined);
});
