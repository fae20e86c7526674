import assert from "node:assert/strict";
import { realpathSync } from "node:fs";
import { afterEach, describe, it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { askHere } from "../../../../test/kit/in-process.ts";
import { smallTask } from "../../../../test/kit/tasks.ts";
import { MarketFixture } from "../../market-fixture.ts";

const SHELL = { WANDB_API_KEY: "not-real-1" };

describe("a task file that reaches outside its project", () => {
  const market = new MarketFixture();
  market.attach();
  afterEach(() => market.newConsumer());
  const data = realpathSync(scratchFolder({ a: "" }));
  const aTask = (more = {}) =>
    market.write(
      "job.yaml",
      JSON.stringify({ ...smallTask("job", "echo $A"), inputs: [data], env: ["WANDB_API_KEY"], ...more }),
    );
  const output = async (code: number, args: string[]): Promise<string> => {
    const result = await market.run(args, SHELL);
    assert.equal(result.code, code, result.stdout + result.stderr);
    return result.stderr + result.stdout;
  };

  it("has each item in the plan, the verbose plan and the JSON", async () => {
    const file = await aTask();
    const plan = async (...flags: string[]) => market.run(["plan", file, ...flags], SHELL);
    assert.match((await plan()).stdout, new RegExp(`^reads +${data}$.*^secrets .*WANDB_API_KEY`, "ms"));
    assert.match((await plan("--verbose")).stdout, /^reads +your variable WANDB_API_KEY; not approved$/m);
    assert.match((await plan()).stdout, /^error: .*not approved.*dekuper approve/ms);
    assert.deepEqual((await plan("--json", "--env", "WANDB_API_KEY")).json().access, [
      { kind: "path", source: data, as: [], grant: "none" },
      { kind: "variable", source: "WANDB_API_KEY", as: [], grant: "typed" },
    ]);
  });

  it("is refused until it is approved, and again once that is revoked", async () => {
    const file = await aTask();
    for (const flags of [[], ["--sweep", "A=1,2"], ["--keep", "1m"], ["--managed", "--budget", "1"]])
      assert.match(await output(1, ["run", file, "--yes", ...flags]), /not approved.*dekuper approve/s);
    assert.deepEqual(await market.list(), []);
    assert.match(await output(1, ["approve", file, "--yes"]), /An approval needs a terminal.*--unattended/s);
    assert.match(
      await output(0, ["approve", file, "--unattended"]),
      /Approved.*reads your variable WANDB_API_KEY/s,
    );
    assert.ok((await output(0, ["approve", "--list"])).includes(data));
    assert.doesNotMatch(await output(0, ["run", file, "--yes"]), /approve/);
    assert.match(await output(0, ["approve", "--revoke"]), /^Revoked/);
    await output(1, ["run", file, "--yes"]);
  });

  it("is asked about once for a sweep on a terminal, after which its `only` is trusted", async () => {
    const file = await aTask({ only: [market.node.address] });
    const { code, seen } = await askHere(["run", file, "--sweep", "A=1,2"], {
      stateDir: market.stateDir,
      env: SHELL,
      answers: [
        [/Approve this.*\[y\/N\]/, "y\n"],
        [/Run 2 trials.*\[y\/N\]/, "y\n"],
      ],
    });
    assert.equal(code, 0, seen);
    assert.doesNotMatch(seen, /not a node that you trust/);
  });

  it("needs no approval for the flags that --save has written into it, or that --resume keeps", async () => {
    const file = await market.task("job", "true");
    const flags = ["--input", data, "--env", "WANDB_API_KEY", "--yes"];
    await output(0, ["run", file, ...flags]);
    assert.match(await output(0, ["plan", file, "--resume", "--verbose"]), /WANDB_API_KEY; as you typed/);
    await output(0, ["plan", file, ...flags, "--save", "saved.yaml"]);
    assert.match(
      await output(0, ["plan", "saved.yaml", "--verbose"]),
      /; approved.*WANDB_API_KEY; approved/s,
    );
  });
});
