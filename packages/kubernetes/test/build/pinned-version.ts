import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BINARY_RECIPES } from "../../src/build/binary-recipes.ts";

/** Returns the version of a module in a recipe's go.mod, such as `v1.38.0`. */
export function pinnedVersion(recipe: string, module: string): string {
  const { moduleDir } = BINARY_RECIPES.find(({ name }) => name === recipe) ?? assert.fail(recipe);
  const line = new RegExp(`^\\t${RegExp.escape(module)} (v\\S+)`, "m");
  return line.exec(readFileSync(join(moduleDir, "go.mod"), "utf8"))?.[1] ?? assert.fail(module);
}
