/** Checks that everything that the pages mention exists: files, headings, folders, npm scripts. */
import assert from "node:assert/strict";
import { dirname, join, posix } from "node:path";
import { describe, it } from "node:test";
import * as checkout from "./checkout.ts";
import { headingsOf, linksOf, type Page } from "./markdown.ts";

const { files, folders } = checkout;
const read = (path: string): Page => ({ path, text: checkout.read(path) });
const pages = [...files].filter((path) => path.endsWith(".md")).map(read);

const exists = (path: string): boolean => path === "." || files.has(path) || folders.has(path);

describe("the pages", () => {
  it("are there to be checked", () => {
    assert.ok(pages.length > 10, `${pages.length} pages`);
    assert.ok(pages.flatMap(linksOf).length > 30);
  });

  it("link only to files and folders that a clone has", () => {
    const broken = pages.flatMap((page) =>
      linksOf(page)
        .filter(({ path }) => !exists(path))
        .map(({ target }) => `${page.path}: ${target}`),
    );
    assert.deepEqual(broken, []);
  });

  it("link only to headings that exist", () => {
    const broken = pages.flatMap((page) =>
      linksOf(page)
        .filter(({ path, heading }) => heading !== undefined && files.has(path) && path.endsWith(".md"))
        .filter(({ path, heading }) => !headingsOf(read(path)).has(heading ?? ""))
        .map(({ target }) => `${page.path}: ${target}`),
    );
    assert.deepEqual(broken, []);
  });

  it("name only paths that exist", () => {
    const tops = new Set([...folders].filter((path) => !path.includes("/")));
    const broken = pages.flatMap((page) =>
      [...page.text.matchAll(/`([\w.-]+(?:\/[\w.*-]+)+\/?)`/g)]
        .map(([, named = ""]) => posix.normalize(named).replace(/\/$/, ""))
        .filter((named) => tops.has(named.split("/")[0] ?? ""))
        .filter((named) => !["", dirname(page.path), "contracts"].some((from) => means(join(from, named))))
        .map((named) => `${page.path}: ${named}`),
    );
    assert.deepEqual(broken, []);
  });

  it("name only npm scripts that exist", () => {
    const { scripts } = JSON.parse(read("package.json").text) as { scripts: Record<string, string> };
    const broken = pages.flatMap((page) =>
      [...page.text.matchAll(/\bnpm (?:(start|test)\b|run (?:-s )?([\w-]+))/g)]
        .map(([, short, long]) => short ?? long ?? "")
        .filter((script) => !(script in scripts))
        .map((script) => `${page.path}: npm run ${script}`),
    );
    assert.deepEqual(broken, []);
  });

  it("are all reached from the README", () => {
    const reached = new Set<string>();
    const queue = ["README.md"];
    for (let path = queue.pop(); path !== undefined; path = queue.pop()) {
      if (reached.has(path)) continue;
      reached.add(path);
      const isFolder = folders.has(path);
      if (isFolder)
        queue.push(...[...files].filter((file) => file.startsWith(`${path}/`) && file.endsWith("README.md")));
      else if (path.endsWith(".md") && files.has(path))
        queue.push(...linksOf(read(path)).map((link) => link.path));
    }
    assert.deepEqual(
      pages.map(({ path }) => path).filter((path) => !reached.has(path)),
      [],
    );
  });
});

/** Whether such a file or folder exists. `*` stands for any name. */
function means(path: string): boolean {
  return exists(path) || (path.includes("*") && [...files].some((file) => posix.matchesGlob(file, path)));
}
