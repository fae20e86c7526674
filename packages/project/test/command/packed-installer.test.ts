import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { it } from "node:test";
import { inflateSync } from "node:zlib";
import { unless } from "../../../../test/lib/needs.ts";
import { installerVariablesFor, withInstaller } from "../../src/command/installer.ts";
import { INSTALLER_SOURCE } from "../../src/command/installer-source.ts";

const COMPARE_SYNTAX_TREES = `import ast, json, pathlib, sys
def code(text):
    tree = ast.parse(text)
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""
    return ast.dump(tree), [node.lineno for node in ast.walk(tree) if isinstance(node, ast.stmt)]
packed = json.load(sys.stdin)
paths = pathlib.Path(sys.argv[1]).glob("*.py")
print(json.dumps({path.name: code(path.read_text("utf-8")) == code(packed[path.name]) for path in paths}))`;

it("packing the installer changes neither its code nor its line numbers", { skip: unless("python") }, () => {
  const input = inflateSync(Buffer.from(INSTALLER_SOURCE, "base64")).toString();
  const sources = join(import.meta.dirname, "../../../python/installer");
  const output = execFileSync("python3", ["-c", COMPARE_SYNTAX_TREES, sources], { input, encoding: "utf8" });
  const names = Object.keys(JSON.parse(input));
  assert.deepEqual(JSON.parse(output), Object.fromEntries(names.map((name) => [name, true])));
});

it("the packed installer leaves 38,000 of a setup's 65,536 characters for the rest", () => {
  for (const length of [15_900, 38_000]) {
    const setup = `dekuper-apt a\ndekuper-install\n${"#".repeat(length)}`;
    assert.ok(withInstaller(setup, "torch").length <= 65_536);
    assert.ok(Object.values(installerVariablesFor(setup)).every((value) => value.length <= 32_768));
  }
});
