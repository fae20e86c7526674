/** Which changes make a suite run again. */
import assert from "node:assert/strict";
import { chmodSync, readdirSync, rmSync, symlinkSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { Passes } from "../lib/passes.ts";
import type { Suite } from "../lib/suite.ts";
import { repository } from "./repository.ts";

const TEST = "sdk/test/a.test.ts";

function project(files: Readonly<Record<string, string>>, settings: Partial<Suite> = {}) {
  const manifest = { name: "@dekuper/client", exports: { ".": "./src/index.ts" } };
  const root = repository({ "sdk/package.json": JSON.stringify(manifest), [TEST]: "", ...files });
  const cache = scratchFolder();
  const digest = () => new Passes(cache, root).digestOf({ command: ["node"], files: [TEST], ...settings });
  const rerunsAfter = (change: () => unknown): boolean => {
    const before = digest();
    change();
    return digest() !== before;
  };
  const dependsOn = (file: string) => rerunsAfter(() => writeFiles(root, { [file]: "// edited" }));
  return { root, cache, rerunsAfter, dependsOn };
}

describe("a suite depends on", () => {
  const chain = { "sdk/src/index.ts": 'export { b } from "./b.ts";', "sdk/src/b.ts": "" };
  for (const [what, code, file = "sdk/src/b.ts"] of [
    ["a static import", 'import { b } from "../src/index.ts";'],
    ["a dynamic import", 'await import("../src/index.ts?copy");'],
    ["an import without an extension", 'require("../src/index");'],
    ["a workspace", 'import "@dekuper/client";'],
    ["a program that it starts", 'spawn("node", [join(import.meta.dirname, "..", "src", "index.ts")]);'],
    ["a program in a command line", 'execSync("node sdk/src/index.ts --help");'],
    ["a worker", `new Worker(new URL(\`../src/index\${extname(import.meta.url)}\`, import.meta.url));`],
    ["a vector", 'read(new URL("vectors/a.json", import.meta.url));', "sdk/test/vectors/a.json"],
    ["a page in the working folder", 'load("NOTES.md");', "NOTES.md"],
    ["a glob", 'globSync("pages/**/*.md");', "pages/new/page.md"],
    [
      "a folder",
      'const root = join(import.meta.dirname, "../.."); read(join(root, "samples", name));',
      "samples/a b/ü.yaml",
    ],
    ["the lock file", "", "package-lock.json"],
    ["a tool's configuration", "", "hardhat.config.ts"],
  ] as const) {
    it(`${what}, and not on other files`, () => {
      const { dependsOn } = project({ ...chain, [TEST]: code });
      assert.deepEqual([dependsOn(file), dependsOn("other/c.ts")], [true, false]);
    });
  }

  for (const code of [
    "await import(name);",
    "read(new URL(name, import.meta.url));",
    "const { dirname } = import.meta;",
    'read(import.meta.dirname + "/../../" + name);',
    "read(join(process.cwd(), name));",
    'globSync("**/*.md");',
    'export const root = fileURLToPath(new URL("../..", import.meta.url));',
  ])
    it(`every file after ${code}`, () => assert.ok(project({ [TEST]: code }).dependsOn("docs/a.md")));

  it("the whole product, but not the manual or other tests, if the product computes a path", () => {
    const { dependsOn } = project({
      [TEST]: 'import "../src/a.ts";',
      "sdk/src/a.ts": "import(name);",
      "tools/unused.ts": "import(name);",
    });
    assert.deepEqual(["agent/a.go", "docs/a.md", "sdk/test/b.ts"].map(dependsOn), [true, false, false]);
  });

  it("the contracts if it needs them compiled", () => {
    assert.ok(project({}, { needs: ["contracts"] }).dependsOn("contracts/test/Token.sol"));
  });

  it("a Go module with its embedded files, and on what its tests read outside", () => {
    const files = { "agent/go.mod": "", "agent/a/a_test.go": 'os.ReadFile("../../vectors/a.json")' };
    const { dependsOn } = project(files, { files: ["agent/a/a_test.go"] });
    assert.deepEqual(["agent/b/closed.txt", "vectors/a.json", "vectors/b.json"].map(dependsOn), [
      true,
      true,
      false,
    ]);
  });

  it("a file's mode and existence, and on what lies behind a symlink", () => {
    const { root, rerunsAfter, dependsOn } = project({
      [TEST]: 'readdirSync("bin");',
      "bin/tool": "",
      "more/a": "",
    });
    assert.ok(rerunsAfter(() => chmodSync(join(root, "bin/tool"), 0o755)));
    assert.ok(rerunsAfter(() => rmSync(join(root, "bin/tool"))));
    symlinkSync("../more", join(root, "bin/link"));
    assert.ok(dependsOn("more/a"));
  });

  it("every variable but those of the terminal, and on the toolchain", (t) => {
    const { rerunsAfter } = project({});
    const programs = scratchFolder({ go: "" });
    t.mock.property(process, "env", { PATH: `${programs}:${process.env.PATH}` });
    const matters = (name: string) => rerunsAfter(() => Object.assign(process.env, { [name]: "1" }));
    for (const name of ["DEKUPER_TEST_PODS", "SEEDS", "MANAGED", "TZ", "NEW_SWITCH"])
      assert.ok(matters(name), name);
    for (const name of ["OLDPWD", "SSH_TTY", "npm_lifecycle_event"]) assert.ok(!matters(name), name);
    assert.ok(rerunsAfter(() => utimesSync(join(programs, "go"), 1, 1)));
  });

  it("Node's version", (t) => {
    const { version } = process;
    t.after(() => Object.defineProperty(process, "version", { value: version }));
    assert.ok(project({}).rerunsAfter(() => Object.defineProperty(process, "version", { value: "v99.0.0" })));
  });
});

it("a damaged cache of references is rebuilt", () => {
  const { cache, rerunsAfter } = project({});
  assert.ok(!rerunsAfter(() => writeFiles(cache, { [readdirSync(cache)[0] ?? assert.fail()]: "[[" })));
});
