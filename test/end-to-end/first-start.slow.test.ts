/** `npm start` in a clone that has neither npm packages nor a built app. It shares this machine's caches. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";
import { leftOf } from "../lib/leftovers.ts";
import { root } from "../lib/run-suite.ts";

/** Copies the working tree, with its uncommitted changes. */
function freshClone(): string {
  const clone = scratchFolder();
  const list = ["ls-files", "--cached", "--others", "--exclude-standard", "-z"];
  for (const file of execFileSync("git", list, { cwd: root, encoding: "utf8" }).split("\0"))
    if (file !== "" && existsSync(join(root, file)))
      cpSync(join(root, file), join(clone, file), { verbatimSymlinks: true });
  execFileSync("git", ["init", "--quiet", clone]);
  return clone;
}

it("the first npm start of a clone", async (t) => {
  const [cwd, state] = [freshClone(), scratchFolder()];
  const has = (name: string): boolean => existsSync(join(cwd, "node_modules", name));
  const stop = async (start: Program): Promise<void> => {
    if (start.child.exitCode === null) start.type("\u0003");
    await start.ended;
  };
  const npmStart = (): Program => {
    const args = ["start", "--", "--light", "--providers", "1", "--state", state];
    const start = new Program("npm", args, { cwd, hasTerminal: true });
    t.after(async () => {
      await stop(start);
      const [results] = /\S*dekuper-demo-\w+/.exec(start.stdout()) ?? [];
      if (results) rmSync(results, { recursive: true, force: true });
    });
    return start;
  };

  await t.test(
    "trains the sample without the app's packages, and stops at Ctrl-C while it adds them",
    async () => {
      const start = npmStart();
      await start.until(/ordered by one transaction/);
      assert.ok(!has("next"));
      await start.untilFound("npm unpacks the app's packages", () => has("next"));
      assert.match(start.stdout(), /outcome +Success.*link follows.*building the app/s);
      await stop(start);
      assert.match(start.stdout(), /stopped and removed everything/);
      assert.doesNotMatch(start.stdout(), /without the app/);
      assert.deepEqual(await leftOf(state), []);
    },
  );

  await t.test("completes the app at the next start, while the command runs a task", async () => {
    const start = npmStart();
    await start.until(/building the app/);
    const args = ["run", "examples/hello/task.yaml", "--yes", "--to", join(scratchFolder(), "result")];
    await new Program(join(cwd, "cli/bin/dekuper.mjs"), args, {
      cwd,
      env: { DEKUPER_STATE: state },
    }).output();
    await start.until(/Ctrl-C stops everything/);
    const [, link] = /Open (http:\S+)/.exec(start.stdout()) ?? assert.fail(start.tail());
    assert.match(await (await fetch(link ?? "")).text(), /<title[^>]*>[^<]*Dekuper/);
    assert.doesNotMatch(start.stdout(), /the market's npm packages/);
    assert.ok(!has("hardhat"));
    await stop(start);
  });

  await t.test("leaves the development tools to the first script that needs them", async () => {
    await new Program(process.execPath, ["scripts/setup.mjs"], { cwd }).output();
    await new Program(join(cwd, "node_modules/.bin/hardhat"), ["--version"], { cwd }).output();
  });
});
