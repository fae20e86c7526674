import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { unless } from "../../../../test/lib/needs.ts";
import { KubernetesError } from "../../src/errors.ts";
import { endingWithUs, runCommand } from "../../src/machine/command.ts";
import { eventually, processesNaming, runElsewhere } from "../processes.ts";

describe("a command that ends with us", () => {
  it("runs with its arguments as they are", async () => {
    const args = ["%s|", "a b", "$HOME", '"'];
    assert.equal(await runCommand("printf", args, { endsWithUs: true }), 'a b|$HOME|"|');
  });

  it("fails as it would by itself", async () => {
    await assert.rejects(
      runCommand("sh", ["-c", "exit 3"], { endsWithUs: true }),
      (error: KubernetesError) => error instanceof KubernetesError && error.details.exitCode === 3,
    );
  });

  it("ends with all that it has started, if that is wanted", { skip: unless("root") }, async (t) => {
    const name = `sleep 98765${process.pid}`;
    const parent = runElsewhere(`import { runCommand } from "./machine/command.ts";
      await runCommand("sh", ["-c", "${name} & wait"], { endsWholeWithUs: true });`);
    t.after(() => parent.kill("SIGKILL"));
    const isRunning = () => processesNaming(`${name} `.replaceAll(" ", "\0")).length > 0;
    await eventually("the command's start", isRunning, 20);
    parent.kill("SIGKILL");
    await eventually("the command's end", () => !isRunning(), 20);
  });

  it("does not start if its parent is gone, whose death would send no signal", async () => {
    const orphaned = endingWithUs(["echo", "started"]);
    assert.equal(await runCommand("sh", ["-c", '"$@"; echo refused', "sh", ...orphaned]), "refused\n");
  });
});
