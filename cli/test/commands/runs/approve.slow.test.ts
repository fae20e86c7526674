import assert from "node:assert/strict";
import { realpathSync } from "node:fs";
import { afterEach, describe, it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { askHere } from "../../../../test/kit/in-process.ts";
import { MarketFixture } from "../../market-fixture.ts";

const SHELL = { WANDB_API_KEY: "not-real-1" };
const STRICT = { ...SHELL, DEKUPER_REQUIRE_APPROVAL: "1" };

describe("a task file that reaches outside its project", () => {
  const market = new MarketFixture();
  market.attach();
  afterEach(() => market.newConsumer());
  const data = realpathSync(scratchFolder({ a: "" }));
  const aTask = (more = {}) =>
    market.task("job", "true", { inputs: [data], env: ["WANDB_API_KEY"], ...more });
  const output = async (
    code: number,
    args: string[],
    env: Record<string, string> = STRICT,
  ): Promise<string> => {
    const result = await market.run(args, env);
    assert.equal(result.code, code, result.stdout + result.stderr);
    return result.stderr + result.stdout;
  };

  it("has each item in the plan, the verbose plan and the JSON", async () => {
    const file = await aTask();
    const plan = async (...flags: string[]) => market.run(["plan", file, ...flags], SHELL);
    assert.match((await plan()).stdout, new RegExp(`^reads +${data}$.*^secrets .*WANDB_API_KEY`, "ms"));
    assert.match((await plan("--verbose")).stdout, /^reads +your variable WANDB_API_KEY; not approved$/m);
    assert.deepEqual((await plan("--json", "--env", "WANDB_API_KEY")).json().access, [
      { kind: "path", source: data, as: [], grant: "none" },
      { kind: "variable", source: "WANDB_API_KEY", as: [], grant: "typed" },
    ]);
  });

  it("is refused by the setting until it is approved, and again once that is revoked", async () => {
    const file = await aTask();
    for (const flags of [[], ["--sweep", "A=1,2"], ["--keep", "1m"], ["--managed", "--budget", "1"]])
      assert.match(await output(1, ["run", file, "--yes", ...flags]), /not approved.*dekuper approve/s);
    assert.deepEqual(await market.list(), []);
    assert.match(await output(1, ["approve", file, "--yes"]), /an approval needs a terminal/);
    assert.match(await output(0, ["approve", file], SHELL), /Approved.*reads your variable WANDB_API_KEY/s);
    assert.ok((await output(0, ["approve", "--list"])).includes(data));
    assert.doesNotMatch(await output(0, ["run", file, "--yes"]), /approve/);
    assert.match(await output(0, ["approve", "--revoke"]), /^Revoked/);
    await output(1, ["run", file, "--yes"]);
  });

  it("warns once for an unattended sweep, and its `only` does not silence the warning about secrets", async () => {
    const file = await aTask({ only: [market.node.address] });
    const said = await output(0, ["run", file, "--yes", "--sweep", "A=1,2"], SHELL);
    assert.equal(said.split("asks for access").length, 2, said);
    assert.match(said, /trusts the node 0x.*gives WANDB_API_KEY to Test GPUs/s);
  });

  it("is asked about once for a sweep on a terminal, after which its `only` is trusted", async () => {
    const file = await aTask({ only: [market.node.address] });
    const { code, seen } = await askHere(["run", file, "--sweep", "A=1,2"], {
      stateDir: market.stateDir,
      env: STRICT,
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
