/** Keeps the manual in the shape that CONTRIBUTING.md describes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readmeExamples, tutorial } from "../end-to-end/guides.ts";
import { releases } from "../releases/releases.ts";
import { files, read } from "./checkout.ts";
import { linksOf, prose } from "./markdown.ts";

/** Words outside of code that a numbered guide may have. */
const SHORT = 350;

const INDEX = "docs/README.md";
const SECTIONS = ["start", "guides", "concepts", "providers", "reference", "internals"];

const pages = [...files].filter((path) => /^docs\/.*\.md$/.test(path) && path !== INDEX);
const linkedFrom = (path: string): string[] => linksOf({ path, text: read(path) }).map((link) => link.path);
const sectionOf = (path: string): string => /^docs\/([^/]+)\//.exec(path)?.[1] ?? "";

describe("the manual", () => {
  it("has each of its pages in a section, and in the index", () => {
    const linked = linkedFrom(INDEX);
    assert.ok(pages.includes("docs/reference/glossary.md"));
    assert.deepEqual(
      pages.filter((path) => !linked.includes(path) || !SECTIONS.includes(sectionOf(path))),
      [],
    );
  });

  it("does not send users into the internals", () => {
    const linking = pages
      .filter((path) => sectionOf(path) !== "internals")
      .filter((path) => linkedFrom(path).some((target) => sectionOf(target) === "internals"));
    assert.deepEqual(linking, []);
  });

  it("leads from the README through three short guides", () => {
    let from = "README.md";
    for (const path of tutorial.map((name) => `docs/${name}`)) {
      assert.ok(linkedFrom(from).includes(path), `${from} does not lead to ${path}`);
      const words = prose({ path, text: read(path) }).match(/\S*\w\S*/g)?.length ?? 0;
      assert.ok(words <= SHORT, `${path} has ${words} words`);
      from = path;
    }
  });

  it("has only examples in the README that a test runs", () => {
    const { fineTune, localMarket, ownRepository } = readmeExamples();
    assert.match(fineTune, /^dekuper run examples\/fine-tune\/.*\n$/);
    assert.match(localMarket, /^npm start .*\nnpm test .*\n$/);
    assert.match(ownRepository, /^(dekuper .*\n)+$/);
  });

  it("names no earlier release", () => {
    const naming = ["README.md", ...pages].filter((path) =>
      releases.some(({ version }) =>
        read(path)
          .split(/[^\d.]|\.(?!\d)/)
          .includes(version),
      ),
    );
    assert.deepEqual(naming, []);
  });

  it("has each page that the product's source names", () => {
    const missing = [...files]
      .filter((path) => /\.(tsx?|py|go|mjs)$/.test(path) && !/(^|\/)test\//.test(path))
      .flatMap((path) =>
        [...read(path).matchAll(/(?<![\w/])docs\/[\w/-]+\.md/g)]
          .filter(([page]) => !files.has(page))
          .map(([page]) => `${path}: ${page}`),
      );
    assert.deepEqual(missing, []);
  });
});
