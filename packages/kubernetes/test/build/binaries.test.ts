import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, beforeEach, describe, it } from "node:test";
import { ensureBinaries } from "../../src/build/binaries.ts";
import type { BinaryRecipe } from "../../src/build/binary-recipes.ts";
import { runCommand } from "../../src/machine/command.ts";
import { eventually, processesNaming, runElsewhere } from "../processes.ts";

const folder = mkdtempSync(join(tmpdir(), "dkp-build-"));

/** A module of one file that imports nothing builds in a second. */
function recipeOf(name: string, source = 'package main\nfunc main() { println("hello") }\n'): BinaryRecipe {
  const moduleDir = join(folder, "modules", name);
  mkdirSync(moduleDir, { recursive: true });
  writeFileSync(join(moduleDir, "go.mod"), `module example.org/${name}\ngo 1.21\n`);
  writeFileSync(join(moduleDir, "main.go"), source);
  return {
    name,
    moduleDir,
    packages: ["."],
    tags: "",
    variables: [],
    cgo: false,
    programs: [name],
    links: [`${name}-too`],
  };
}

/** Builds in another process, which prints its progress, or passes it to the function whose source is `onProgress`. */
function buildElsewhere(cacheDir: string, recipes: BinaryRecipe[], onProgress = "console.log") {
  return runElsewhere(`import { ensureBinaries } from "./build/binaries.ts";
    const options = ${JSON.stringify({ cacheDir, recipes })};
    console.log("in", await ensureBinaries({ ...options, onProgress: ${onProgress} }));`);
}

describe("building the programs", () => {
  let cacheDir = "";
  beforeEach(() => {
    cacheDir = mkdtempSync(join(folder, "cache-"));
  });
  after(() => rmSync(folder, { recursive: true, force: true }));
  const built = (): string[] => readdirSync(join(cacheDir, "kubernetes", "binaries")).sort();

  it("makes one folder with every program under all its names", async () => {
    const binDir = await ensureBinaries({ cacheDir, recipes: [recipeOf("one"), recipeOf("two")] });
    assert.deepEqual(readdirSync(binDir).sort(), ["one", "one-too", "two", "two-too"]);
    await runCommand(join(binDir, "two-too"), []);
  });

  it("happens once, and again when the recipe changed", async () => {
    const lines: string[] = [];
    const onProgress = (line: string): void => void lines.push(line);
    const first = await ensureBinaries({ cacheDir, recipes: [recipeOf("one")], onProgress });
    const told = lines.length;
    assert.equal(await ensureBinaries({ cacheDir, recipes: [recipeOf("one")], onProgress }), first);
    assert.equal(lines.length, told);
    const changed = recipeOf("one", 'package main\nfunc main() { println("changed") }\n');
    assert.notEqual(await ensureBinaries({ cacheDir, recipes: [changed] }), first);
  });

  it("happens again when a package of the program changed, but not when its test did", async () => {
    const recipe = recipeOf("nested");
    const parts = join(recipe.moduleDir, "parts");
    mkdirSync(parts);
    const build = (): Promise<string> => ensureBinaries({ cacheDir, recipes: [recipe] });
    const first = await build();
    writeFileSync(join(parts, "parts_test.go"), "package parts\n");
    assert.equal(await build(), first);
    writeFileSync(join(parts, "parts.go"), "package parts\n");
    assert.notEqual(await build(), first);
  });

  it("continues a killed build, and keeps what that one had finished", async () => {
    const recipes = [recipeOf("one"), recipeOf("two")];
    const dieAtTwo = `(line) => line.includes("building two") && setImmediate(() => process.kill(process.pid, "SIGKILL"))`;
    assert.deepEqual(await once(buildElsewhere(cacheDir, recipes, dieAtTwo), "exit"), [null, "SIGKILL"]);
    await eventually("the compiler's end", () => processesNaming(cacheDir).length === 0, 20);
    const lines: string[] = [];
    const binDir = await ensureBinaries({ cacheDir, recipes, onProgress: (line) => lines.push(line) });
    assert.doesNotMatch(lines.join("\n"), /building one/);
    await runCommand(join(binDir, "two"), []);
    assert.deepEqual(
      built().filter((name) => name.includes("draft") || name.includes("lock")),
      [],
    );
  });

  it("happens once if two processes want it, and both get the same", async () => {
    const recipes = [recipeOf("one"), recipeOf("two")];
    const said = await Promise.all([1, 2].map(() => text(buildElsewhere(cacheDir, recipes).stdout)));
    assert.equal(said.filter((text) => /^building/m.test(text)).length, 1, said.join("---\n"));
    const [left, right] = said.map((text) => text.match(/^in (.*)$/m)?.[1]);
    assert.ok(left && left === right, said.join("---\n"));
  });

  it("ends when it is aborted, and leaves nothing half-made", async () => {
    const cancel = new AbortController();
    const recipes = [recipeOf("one")];
    const onProgress = (line: string): void => {
      if (line.startsWith("building")) setTimeout(() => cancel.abort(), 20);
    };
    await assert.rejects(ensureBinaries({ cacheDir, recipes, onProgress, signal: cancel.signal }));
    assert.ok(!built().some((name) => name.startsWith("bin-") && !name.includes("draft")));
    await ensureBinaries({ cacheDir, recipes });
  });

  it("says which part did not build, and why", async () => {
    const recipes = [recipeOf("wrong", "package main\nfunc main() { nothingOfThatName() }\n")];
    await assert.rejects(ensureBinaries({ cacheDir, recipes }), {
      code: "BUILD_FAILED",
      message: /^wrong did not build: .*nothingOfThatName/s,
    });
  });
});
