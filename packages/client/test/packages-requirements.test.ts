import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { scratchFolder } from "../../protocol/test/scratch.ts";
import { allowsVersion } from "../src/task/project/packages/versions.ts";
import { type Files, install, required, SETUP } from "./package-projects.ts";

/** Returns the lines that pip gets from a setup's repaired copy. */
async function repaired(files: Files): Promise<string[]> {
  const line = /^(.*) >\/tmp\/requirements\.txt$/m.exec((await install(files)).setup)?.[1] ?? assert.fail();
  const text = execFileSync("sh", ["-c", line], { cwd: scratchFolder(files), encoding: "utf8" });
  return text
    .trimEnd()
    .split(/\s*\n/)
    .filter((one) => /^[^#]/.test(one));
}

describe("requirements that pip would refuse", () => {
  const TEXT = "# für\nnumpy\ntorch==2.4.0\n";
  const utf16 = (text: string) => Buffer.from(text, "utf16le");
  const utf32 = (text: string) => Buffer.from(Uint32Array.from(text, (one) => one.charCodeAt(0)).buffer);

  it("mean the same in any encoding", async () => {
    for (const bytes of [
      utf16(`\ufeff${TEXT}`),
      utf16(`\ufeff${TEXT}`).swap16(),
      `\ufeff${TEXT}`,
      TEXT.replaceAll("\n", "\r"),
    ])
      assert.deepEqual(await required(bytes), await required(TEXT));
    const others = [
      utf16(TEXT),
      utf16(TEXT).swap16(),
      utf32(`\ufeff${TEXT}`),
      utf32(TEXT).swap32(),
      Buffer.from(TEXT.replaceAll("\n", "\r"), "latin1"),
    ];
    for (const bytes of others) {
      assert.deepEqual(await repaired({ "requirements.txt": bytes }), ["numpy", "torch==2.4.0"]);
      assert.equal((await required(bytes)).cuda, "12.1");
    }
  });

  it("lose what only their author's machine has, with a warning", async () => {
    const files = {
      "requirements.txt":
        "a @ file:///croot/a_1/work\nmkl_fft==1.3\nos\nosqp\n-e ../lib[x]\n-r more.txt\n-r gone.txt\nsklearn==0.0",
      "more.txt": "pywin32==306\npywin32-ctypes\n./own\nb\u00a0",
      "own/setup.py": SETUP,
    };
    assert.deepEqual(await repaired(files), ["a", "osqp", "scikit-learn", "pywin32-ctypes", "./own", "b"]);
    const { said } = await install(files);
    assert.match(
      said,
      /more.txt names .*: pywin32\.\n.*: mkl_fft, os, \.\.\/lib, 1 more\.\n.*in any version/,
    );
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
    assert.match(setup, /insteadOf ssh:\/\/git@github.com\//);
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
