import assert from "node:assert/strict";
import { describe, it, type TestOptions } from "node:test";

const GROUPS_AT_A_TIME = 6;

const groups: (() => Promise<void>)[] = [];
let hasBegun = false;

/**
 * Like `describe`, for tests that do not disturb the whole cluster. Such groups of all files run side by side, because they
 * mostly wait. A file must declare its groups without an `await` between them.
 */
export function describeBeside(title: string, options: TestOptions, declare: () => void): void {
  assert.ok(!hasBegun, `"${title}" was declared after the other groups had begun`);
  if (groups.push(() => describe(title, options, declare)) > 1) return;
  it("side by side in one cluster", { concurrency: GROUPS_AT_A_TIME }, async () => {
    hasBegun = true;
    await Promise.all(groups.map((group) => group()));
  });
}
