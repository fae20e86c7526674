import assert from "node:assert/strict";
import { it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";

const parse = (exclude: unknown) =>
  parseTaskFile(JSON.stringify({ duration: "1h", output: { exclude } })).output?.exclude;

it("`output.exclude` takes the patterns of .gitignore, and paths in the pod", () => {
  const patterns = [
    "data/",
    "./a b",
    "/data",
    "**/*.tmp",
    "!keep.tmp",
    "[!a-z_]?",
    "\\[x]",
    "~",
    "~/.x",
    "/tmp/",
  ];
  assert.deepEqual(parse(patterns), patterns);
});

it("`output.exclude` refuses a pattern that would match nothing, and says why", () => {
  for (const [patterns, message] of [
    [
      ["", "!", "/", ".", "../x", "a//b", "[a", "[]", "[[:digit:]]", "a\\", "a\nb", "a "],
      /a pattern such as/,
    ],
    [["/checkpoint", "$CHECKPOINT_DIR/old"], /always saved whole/],
    [["$HOME/data"], /without variables/],
    [["*.{a,b}"], /without braces/],
  ] as const)
    for (const pattern of patterns)
      assert.throws(() => parse([pattern]), { code: "TASK_FILE_INVALID", message }, pattern);
});
