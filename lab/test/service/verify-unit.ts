import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";

/** Asserts that systemd finds no fault in a unit. It only warns about a line that it ignores, so its output counts too. */
export function verifyUnit(file: string): void {
  const args = ["verify", "--man=no", "--recursive-errors=no", file];
  const { status, stdout, stderr } = spawnSync("systemd-analyze", args, { encoding: "utf8" });
  assert.deepEqual({ status, output: stdout + stderr }, { status: 0, output: "" });
}
