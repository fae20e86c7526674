import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parse, stringify } from "yaml";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { files } from "../docs/checkout.ts";
import { root } from "../lib/run-suite.ts";
import { exempt, type Language } from "./files.ts";
import { lint } from "./linters.ts";

function findings(language: Language, content: Readonly<Record<string, string>>): string {
  const checkout = scratchFolder(content);
  execFileSync("git", ["init", "--quiet", checkout]);
  return lint(checkout, language).join("\n");
}

describe("the repository", () => {
  for (const language of ["go", "python", "shell", "workflows"] as const) {
    it(`has nothing that the linters of ${language} object to`, () => {
      const found = lint(root, language);
      assert.ok(found.length === 0, found.join("\n"));
    });
  }

  it("publishes a release only after `npm test` has passed", () => {
    const jobsOf = (path: string) => parse(readFileSync(join(root, path), "utf8")).jobs;
    const release = jobsOf(".github/workflows/release.yaml");
    const { test } = jobsOf(release[release.publish.needs].uses);
    assert.equal(test.steps.at(-1).run, "npm test");
  });
});

describe("the linters", () => {
  it("exempt only files that exist, so that a moved file stays exempt", () => {
    assert.deepEqual(
      exempt.filter((path) => !files.has(path)),
      [],
    );
  });

  it("find bad form, wrong calls and dead code in new Go, and nothing in a released file beside it", () => {
    const code = (name: string) =>
      `package main\n\nimport "fmt"\n\nfunc ${name}()   { fmt.Printf("%d", "text") }\n`;
    const found = findings("go", {
      "agent/go.mod": "module tiny\n",
      "agent/cmd/agent/main.go": `${code("old")}\nfunc main() {}\n`,
      "agent/cmd/agent/fresh.go": code("fresh"),
    });
    assert.match(found, /^diff .*fresh\.go/m);
    assert.match(found, /^agent\/cmd\/agent\/fresh\.go:5:.*Printf format %d/m);
    assert.match(found, /^agent\/cmd\/agent\/fresh\.go:5:.*func fresh is unused/m);
    assert.doesNotMatch(found, /main\.go/);
  });

  it("lint all new Python, and check the types of source alone", () => {
    const code = "import os\n\n\ndef double(value):\n    return value*2\n";
    const found = findings("python", {
      "examples/train-ddp/train.py": code,
      "examples/fresh/train.py": code,
      "test/cases/fresh/train.py": code,
    });
    assert.match(found, /F401.*\n.*examples\/fresh\/train\.py/);
    assert.match(found, /F401.*\n.*test\/cases\/fresh\/train\.py/);
    assert.match(found, /^\+ +return value \* 2$/m);
    assert.deepEqual(found.match(/^\S+(?=:4: error: .*no-untyped-def)/gm), ["examples/fresh/train.py"]);
    assert.doesNotMatch(found, /train-ddp/);
  });

  it("find a new shell script by its name or its first line", () => {
    const code = "#!/bin/sh\nrm $1\n";
    const found = findings("shell", { "fresh.sh": code, "bin/tool": code, ".ci/run": code });
    assert.deepEqual(found.match(/^\S+(?=:2:.*SC2086)/gm), ["bin/tool", "fresh.sh"]);
  });

  it("find a workflow's unknown job, its unquoted variable, and its call of one that is not reusable", () => {
    const workflow = (job: object) => stringify({ on: "push", jobs: { job } });
    const found = findings("workflows", {
      ".github/workflows/a.yml": workflow({ "runs-on": "ubuntu-24.04", steps: [{ run: "rm $FILE" }] }),
      ".github/workflows/b.yaml": workflow({ needs: "missing", uses: "./.github/workflows/a.yml" }),
    });
    assert.match(found, /a\.yml:.*SC2086/);
    assert.match(found, /b\.yaml:.*needs job "missing"/);
    assert.match(found, /b\.yaml:.*"workflow_call"/);
  });
});
