import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { PAGE, withSection } from "../page.ts";
import { selectParts } from "../parts.ts";

const page = await readFile(PAGE, "utf8");
const section = { title: "A title", table: "| costs $& |", method: "A method." };

test("writing a part replaces its figures, method and origin together, and nothing else", () => {
  const [before, , after] = page.split(/<!-- \/?training\/reserved -->/);
  const body = "### A title\n\n| costs $& |\n\nA method.\n\n`npm run bench -- training/reserved`: today.";
  assert.equal(
    withSection(page, "training/reserved", section, "today."),
    `${before}<!-- training/reserved -->\n${body}\n<!-- /training/reserved -->${after}`,
  );
});

test("a part that has no place on the page is refused", () => {
  assert.throws(() => withSection(page, "new", section, "today."), /Add <!-- new --><!-- \/new -->/);
});

test("each part has one section that names its command, and no table lies outside of them", () => {
  const pattern = /<!-- (\S+) -->(.*?)<!-- \/\1 -->/gs;
  const sections = [...page.matchAll(pattern)];
  assert.deepEqual(
    sections.map(([, part]) => part).sort(),
    selectParts([])
      .map(({ name }) => name)
      .sort(),
  );
  for (const [, part = "", text = ""] of sections)
    assert.ok(text.includes(`\`npm run bench -- ${part}\``), part);
  assert.doesNotMatch(page.replace(pattern, ""), /^\|/m);
});

test("the page has no aims and no figures of earlier releases", () => {
  assert.doesNotMatch(page, /\baims?\b|\b0\.\d+\.0\b/i);
});
