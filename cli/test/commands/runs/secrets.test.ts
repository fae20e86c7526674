import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { askHere } from "../../../../test/kit/in-process.ts";
import { MarketFixture } from "../../market-fixture.ts";

type Answer = [RegExp, string];

describe("a task with secrets", () => {
  const market = new MarketFixture();
  market.attach();
  const env = { WANDB_API_KEY: "not-real-1", AWS_SECRET_ACCESS_KEY: "not-real-2" };
  const ask = async (name: string, answers: Answer[], ...more: string[]) =>
    askHere(["run", await market.task(name, "true"), "--env", "AWS_SECRET_ACCESS_KEY", ...more], {
      stateDir: market.stateDir,
      env,
      answers: [[/\[y\/N\]/, "y\n"], ...answers],
    });
  const give = (keys: string): Answer => [/Give it AWS_SECRET_ACCESS_KEY\?/, keys];

  it("goes to a stranger only if the user has admitted strangers, and a terminal still asks", async (t) => {
    const { address } = market.node;

    await t.test("an unattended run needs no more than that", async () => {
      const file = await market.task("unattended", "true");
      const { code, stderr } = await market.run(["run", file, "--env", "WANDB_API_KEY"], env);
      assert.equal(code, 0, stderr);
    });

    await t.test("a terminal asks once for a sweep, even after that run", async () => {
      const { code, seen } = await ask(
        "swept",
        [give("y\n")],
        "--sweep",
        "API_KEY_NAME=1,2",
        "--allow",
        "sweep-not-read",
      );
      assert.equal(code, 0, seen);
      assert.ok(seen.includes(`dekuper trust add ${address}`), seen);
    });

    await t.test("that answer does not cover the next run, and a refusal orders nothing", async () => {
      const { code, seen } = await ask("declined", [give("n\n")]);
      assert.equal(code, 1, seen);
      assert.ok((await market.list()).every(({ name }) => name !== "declined"));
    });

    await t.test("a trusted node needs no question", async () => {
      await market.run(["trust", "add", address, "--yes"]);
      const { code, seen } = await ask("trusted", []);
      assert.equal(code, 0, seen);
      assert.doesNotMatch(seen, /not a node/);
    });

    await t.test("--trust anyone asks about a stranger", async () => {
      await market.addNode("Stranger", 10_000n);
      const { seen } = await ask("anyone", [give("n\n")], "--trust", "anyone");
      assert.match(seen, /You refused Stranger/);
    });
  });
});
