import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { unless } from "../../../../../test/lib/needs.ts";
import { NOT_TEXT, SAVED_BY_EDITORS } from "../../../../protocol/test/encodings.ts";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { isStdlibModule } from "../../../src/inference/packages/import-names.ts";
import { allowsVersion } from "../../../src/inference/packages/versions.ts";
import { type Files, install, PROJECT, required, SETUP } from "../../package-projects.ts";

/** Runs code beside the installer's modules, in a folder with these files. Returns the lines that it prints. */
async function printedBy(code: string, files: Files = {}): Promise<string[]> {
  const env = { ...process.env, PYTHONPATH: join(import.meta.dirname, "../../../../python/installer") };
  return execFileSync("python3", ["-Bc", code], {
    cwd: scratchFolder(files),
    env,
    encoding: "utf8",
    stdio: "pipe",
  })
    .trimEnd()
    .split("\n");
}

/** Returns the lines that the installer reads from a project's requirements. */
const repaired = (files: Files) =>
  printedBy(
    'from requirements import read_groups; print(*read_groups(["requirements.txt"])[0].lines, sep="\\n")',
    files,
  );

describe("with this machine's Python", { skip: unless("python") }, () => {
  it("the plan knows every standard module", async () => {
    const modules = await printedBy('import sys; print(*sys.stdlib_module_names, sep="\\n")');
    assert.deepEqual(
      modules.filter((module) => !isStdlibModule(module)),
      [],
    );
  });

  it("the installer skips what an incomplete removal has left of a package", async () => {
    const code = 'from environment import distributions_in; print(*distributions_in(["site"]))';
    const files = {
      "site/a-1.dist-info/METADATA": "Name: a\nVersion: 1\n",
      "site/b-1.dist-info/REQUESTED": "",
    };
    assert.deepEqual(await printedBy(code, files), ["a"]);
  });
});

describe("requirements that pip would refuse", { skip: unless("python") }, () => {
  const TEXT = "# für\nnumpy\ntorch==2.4.0\n";

  it("mean the same however an editor saves them", async () => {
    for (const save of [...Object.values(SAVED_BY_EDITORS), (text: string) => text.replaceAll("\n", "\r")]) {
      assert.deepEqual(await required(save(TEXT)), await required(TEXT));
      assert.deepEqual(await repaired({ "requirements.txt": save(TEXT) }), ["numpy", "torch==2.4.0"]);
    }
  });

  it("are refused here and in the pod, with the line and the cause, if they are not text", async () => {
    for (const { save, problem } of Object.values(NOT_TEXT)) {
      await assert.rejects(required(save(TEXT)), problem("requirements.txt"));
      await assert.rejects(repaired({ "requirements.txt": save(TEXT) }), problem("requirements.txt"));
    }
  });

  it("lose what only their author's machine has, with a warning", async () => {
    const files = {
      "requirements.txt": "a @ file:///croot/a_1/work\nos\nosqp\n-e ../lib[x]\n-r more.txt\n-r gone.txt",
      "more.txt": "pywin32-ctypes\n./own\nb\u00a0",
      "own/setup.py": SETUP,
    };
    assert.deepEqual(await repaired(files), ["a", "osqp", "pywin32-ctypes", "./own", "b"]);
    const { said } = await install(files);
    assert.match(said, /in any version.\n.*: os, gone\.txt\.\n\.\.\/lib will not be installed/);
  });

  it("are read as people have pasted them", async () => {
    const files = {
      "requirements.txt":
        "Package Version\n\x1b[1ma\x1b[0m==1\nb    2.0\nc=3.1\nd; os_name == 'nt'\n-f /wheels",
    };
    assert.deepEqual(await repaired(files), ["a==1", "b==2.0", "c==3.1", "d; os_name == 'nt'"]);
    assert.match((await install(files)).said, /: "Package Version", \/wheels\.$/);
  });

  it("get a warning if they need a login, which repeats no password", async () => {
    const text = [
      "git+ssh://git@github.com/a/b",
      "-i https://me:sesame@a.example.org",
      `-f https://\${TOKEN}@b.example.org`,
    ];
    const { said, setup } = await required(text.join("\n"));
    assert.match(said, /github.com over SSH.*\n.*password for a.example.org.*\n.*--env TOKEN$/);
    assert.match(setup, /--tool git --https github.com$/m);
    assert.doesNotMatch(said + setup, /sesame/);
  });
});

it("does not allow a version that != excludes", () => {
  const ranges = ["!=2.6.0", ">=2,!=2.6.*", "!=2.5.1", "!=2.6.0rc1"];
  assert.deepEqual(
    ranges.map((range) => allowsVersion(range, "2.6.0")),
    [false, false, true, true],
  );
});

it("pyproject.toml must be text, but a script that is only searched may be in any encoding", async () => {
  for (const save of Object.values(SAVED_BY_EDITORS))
    assert.deepEqual(
      await install({ "pyproject.toml": save(PROJECT) }),
      await install({ "pyproject.toml": PROJECT }),
    );
  for (const { save, problem } of Object.values(NOT_TEXT)) {
    await assert.rejects(install({ "pyproject.toml": save(PROJECT) }), problem("pyproject.toml"));
    const scripts = {
      "train.py": save("import a\n"),
      "setup.py": save(SETUP),
      "setup.cfg": save("[flake8]\n"),
    };
    assert.match((await install({ ...scripts, "requirements.txt": "a" })).setup, /requirements\.txt/);
  }
});
