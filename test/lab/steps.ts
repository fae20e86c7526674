import assert from "node:assert/strict";
import type { TestContext } from "node:test";

export type Step = (title: string, work: () => Promise<void>) => Promise<void>;

/** Returns a function like `t.test` for steps that the later ones need: a failure ends the test, with what `context` says. */
export function stepsOf(t: TestContext, context = async (): Promise<string> => ""): Step {
  return async (title, work) => {
    let hasPassed = false;
    await t.test(title, async () => {
      await work();
      hasPassed = true;
    });
    if (!hasPassed) assert.fail(`The remaining steps need this one: ${title}\n${await context()}`);
  };
}
