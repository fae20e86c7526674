import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { choosePicked } from "@dekuper/client";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { readInputs } from "../../../src/node/inputs.ts";

function repository(rules: Record<string, string | Uint8Array>, paths: string): string {
  const folder = scratchFolder({
    ...rules,
    ...Object.fromEntries(paths.split(" ").map((path) => [path, "x"])),
  });
  execFileSync("git", ["init", "--quiet", folder]);
  return folder;
}

async function sent(text: string, folder: string) {
  const { files, warnings = [] } = await readInputs(
    parseTaskFile(text, "t.yaml", "t", { duration: "1h" }),
    folder,
  );
  const paths = files.map(({ path }) => path).filter((path) => !path.endsWith("ignore"));
  return { paths: paths.sort().join(" "), warnings: warnings.map(({ kind }) => kind) };
}

describe("the files of a SkyPilot task", () => {
  const task = "run: ls\nworkdir: .";

  it("follow .skyignore in place of git, by SkyPilot's syntax", async () => {
    const rules = {
      ".gitignore": "vocab/\n",
      ".skyignore": "# no\n  patients/ \n/top.txt\ndata/raw\n*.log\n!keep.log\n",
      "src/.skyignore": "*.tmp",
    };
    const paths = "vocab/a patients/a top.txt src/top.txt src/data/raw/a keep.log src/a.tmp a.tmp";
    assert.deepEqual(await sent(task, repository(rules, paths)), {
      paths: "a.tmp src/top.txt vocab/a",
      warnings: [],
    });
  });

  it("follow a .skyignore with other line ends, another encoding and another form of accents", async () => {
    const text = "\ufeffa\rdonn\u00e9es\r\n";
    for (const bytes of [Buffer.from(text), Buffer.from(text, "utf16le")])
      assert.equal((await sent(task, repository({ ".skyignore": bytes }, "a b donne\u0301es/c"))).paths, "b");
  });

  it("are not chosen by rules that are not text, unless git ignores those too", async () => {
    const rules = Buffer.from("a\ndonn\u00e9es\n", "latin1");
    await assert.rejects(
      sent(task, repository({ ".skyignore": rules }, "a b")),
      /\.skyignore:2: .* not text/,
    );
    assert.equal((await sent(task, repository({ ".gitignore": rules }, "a b"))).paths, "b");
  });

  it("follow git in named folders, unless it ignores all of one", async () => {
    const folder = repository({ ".gitignore": "*.csv\ndata/\n" }, "src/a.py src/private.csv data/set.csv");
    const { paths, warnings } = await sent("run: ls\nworkdir: src\nfile_mounts: { set: data }", folder);
    assert.deepEqual([paths, warnings], ["a.py set/set.csv", []]);
  });
});

it("the files of a dstack task follow git, and before it .dstackignore, also from above", async () => {
  const rules = { ".gitignore": "*.bin\n", ".dstackignore": "*.csv\n!vocab.bin\n" };
  const folder = repository(rules, "src/a.py src/b.csv src/model.bin src/vocab.bin");
  assert.equal(
    (await sent("type: task\ncommands: [ls]\nfiles: [src]", folder)).paths,
    "src/a.py src/vocab.bin",
  );
});

it("a task of our own obeys the other tools' rules, but they include nothing that git ignores", async () => {
  const rules = { ".skyignore": "a\ndata", ".dstackignore": "b\n!c", ".gitignore": "c" };
  const folder = repository(rules, "a b c d data/a data/e");
  assert.deepEqual(await sent("command: ls\ninputs: [.]", folder), { paths: "d", warnings: [] });
  assert.equal((await sent("command: ls\ninputs: [data]", folder)).paths, "data/e");
});

it("a folder that is picked in a browser loses what the other tools' rules name", async () => {
  const files = Object.entries({ ".skyignore": "x/raw", ".dstackignore": "b", "a/x/raw": "", b: "", c: "" });
  const { leftOut } = await choosePicked(
    files.map(([path, text]) => ({ path, blob: new Blob([text]) })),
    true,
  );
  assert.deepEqual(leftOut, ["a/x/raw", "b"]);
});
