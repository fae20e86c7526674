import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { it } from "node:test";
import { unless } from "../../../test/lib/needs.ts";
import { root } from "../../../test/lib/run-suite.ts";
import { launchCommands } from "../../src/program/commands.ts";

const RENAMED: Record<string, string> = {
  with: "with_packages",
  extra: "extras",
  replace: "if_running",
  new: "if_running",
  sweep: "values",
  commands: "_commands",
};
/** `plan` is a function of its own, and the others are for a person at a terminal. */
const ONLY_TYPED = ["dry_run", "quiet", "ask_network", "save"];

it("Python has an argument for each flag of `dekuper run`", { skip: unless("python") }, () => {
  const code =
    "import dekuper, inspect; print(*inspect.signature(dekuper.run).parameters, *inspect.signature(dekuper.sweep).parameters)";
  const cwd = join(root, "packages", "python");
  const known = execFileSync("python3", ["-B", "-c", code], { cwd, encoding: "utf8" }).trim().split(" ");
  const { options = [] } = launchCommands.find(({ usage }) => usage.startsWith("run ")) ?? {};
  const names = options
    .filter((option) => typeof option !== "string")
    .map(([flags]) => /--([a-z-]+)/.exec(flags)?.[1]?.replaceAll("-", "_") ?? flags);
  assert.deepEqual(
    names.filter((name) => !known.includes(RENAMED[name] ?? name)),
    ONLY_TYPED.toSorted((one, other) => names.indexOf(one) - names.indexOf(other)),
  );
});
