import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import { shellQuote } from "../../src/base/shell-quote.ts";

it("leaves a plain word as it is", () => {
  for (const word of ["/tmp/a-b_c.yaml", "--lr=1e-4", "a@b:1,2%", "="]) assert.equal(shellQuote(word), word);
});

it("gives a shell each word unchanged", () => {
  const words = [
    "",
    "it's here",
    "~",
    "DATA=~/x",
    "a:~",
    "$HOME",
    "`id`",
    "*",
    "a\nb",
    "{a,b}",
    "#",
    "\\",
    "é",
  ];
  const printed = execFileSync("bash", ["--norc", "-c", `printf '%s\\0' ${words.map(shellQuote).join(" ")}`]);
  assert.deepEqual(`${printed}`.split("\0").slice(0, -1), words);
  assert.equal(shellQuote("=ls"), "'=ls'", "zsh would look up the program");
});
