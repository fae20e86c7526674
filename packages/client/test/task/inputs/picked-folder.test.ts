import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { choosePicked } from "@dekuper/client";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { readInputs } from "../../../src/node/inputs.ts";
import { selectFiles } from "../../../src/task/inputs/picked-folder.ts";
import { newHome } from "../../project-folder.ts";

type Tree = Record<string, string | Buffer<ArrayBuffer>>;
const picked = (tree: Tree) =>
  Object.entries(tree).map(([path, content]) => ({ path, blob: new Blob([content]) }));
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");
const uploaded = (files: readonly { path: string }[]) =>
  files
    .map(({ path }) => path)
    .filter((path) => !path.endsWith("ignore"))
    .sort();

before(() => void newHome());

describe("the disk and a picked folder upload the same files", () => {
  const trees: Record<string, Tree> = {
    "the rules are in UTF-16": { ".dekuperignore": utf16("private/\r\n"), "private/a.csv": "1" },
    "a name has another case": { ".dekuperignore": "*.csv", "PATIENTS.CSV": "1" },
    "a name has decomposed accents": { ".dekuperignore": "donn\u00e9es/", "donne\u0301es/a.csv": "1" },
    "git's own exclude file names one": { ".git/HEAD": "", ".git/info/exclude": "notes", notes: "1" },
    "a deeper .gitignore contradicts .dekuperignore": {
      ".dekuperignore": "*.csv",
      "src/.gitignore": "!a.csv",
      "src/a.csv": "1",
    },
    ".dekuperignore includes what git ignores": { ".gitignore": "src/", ".dekuperignore": "!src/" },
    "another tool includes what git ignores": {
      ".dstackignore": "!*.csv",
      "src/.gitignore": "*.csv",
      "src/a.csv": "1",
    },
    "a key is in UTF-16": { "a.pem": utf16("-----BEGIN PRIVATE KEY-----\r\n") },
    "there is a virtual environment": { "any/pyvenv.cfg": "", "any/lib/a.py": "" },
  };
  for (const [when, more] of Object.entries(trees))
    it(`when ${when}`, async () => {
      const tree = { "src/train.py": "pass", ...more };
      const onDisk = await readInputs({ inputs: [{ from: "." }] } as never, scratchFolder(tree as never));
      const { kept } = await choosePicked(picked(tree), true);
      assert.deepEqual([uploaded(onDisk.files), uploaded(kept)], [["src/train.py"], ["src/train.py"]]);
    });
});

it("opens no file of an excluded folder, and lists only its beginning", async () => {
  const endless = {
    *entries() {
      for (let index = 0; index < 2_000; index++)
        yield [`${index}.jpg`, () => assert.fail("opened")] as const;
      assert.fail("listed to the end");
    },
  };
  const root = {
    entries: () =>
      [
        [".gitignore", async () => new Blob(["data/"])],
        ["data", endless],
      ] as const,
  };
  const { leftOut, folders } = await selectFiles(root, true);
  assert.deepEqual([leftOut, uploaded(folders)], [["data/"], ["data/"]]);
});

it("takes paths that begin with a slash or a dot", async () => {
  const { kept } = await choosePicked(picked({ "/a.py": "", "./b/c.py": "" }), true);
  assert.deepEqual(uploaded(kept), ["a.py", "b/c.py"]);
});

it("applies each ignore file to its own folder", async () => {
  const files = {
    "a/.gitignore": "out/",
    ".dekuperignore": "*.csv",
    "a/out/x": "",
    "b/out/x": "",
    "b/X.CSV": "",
  };
  const { kept } = await choosePicked(picked(files), true);
  assert.deepEqual(
    uploaded(kept).filter((path) => !path.endsWith("ignore")),
    ["b/out/x"],
  );
});
