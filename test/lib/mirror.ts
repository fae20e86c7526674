/** The mirror rule: a package tests `src/a/b/` in `test/a/b/`, or in a folder above that. The app has no `src/`. */
import { posix } from "node:path";
import { foldersOf, isWithin } from "./checkout.ts";

/** Folders directly in `test/` whose tests span all layers, and so mirror none. */
const CROSS_LAYER = ["browser", "integration", "life", "light", "loopback", "pods", "simulation"];

/** Returns the tests of a source file's folder and of those above it in its layer. Without any, it returns all of the layer's. */
export function testsMirroring(
  file: string,
  tests: readonly string[],
  workspaces: readonly string[],
): string[] {
  const workspace = workspaces.find((folder) => isWithin(file, folder));
  if (workspace === undefined) return [];
  const top = `${workspace}/test`;
  // A file next to `src/`, such as package.json, concerns the whole package.
  if (posix.dirname(file) === workspace) return tests.filter((test) => isWithin(test, top));
  const mirrored = posix.join(top, posix.relative(workspace, file).replace(/^src\//, ""));
  const folders = foldersOf(mirrored).filter((folder, depth) => depth === 0 || folder.startsWith(`${top}/`));
  const near = tests.filter((test) => folders.includes(posix.dirname(test)));
  const layer = folders.findLast((folder) => folder !== top);
  return near.length > 0 || layer === undefined ? near : tests.filter((test) => isWithin(test, layer));
}

/** Says of each test among `files` that breaks the rule what is wrong with its place. `pathsOf` gives what a test imports. */
export function misplacedTests(
  files: readonly string[],
  workspaces: readonly string[],
  pathsOf: (test: string) => readonly string[],
): string[] {
  const folders = new Set(files.flatMap(foldersOf));
  const tests = files.filter((file) => /\.test\.tsx?$/.test(file));
  return workspaces.flatMap((workspace) => {
    const top = `${workspace}/test`;
    const source = folders.has(`${workspace}/src`) ? `${workspace}/src` : workspace;
    return tests
      .filter((test) => isWithin(test, workspace))
      .flatMap((test) => {
        if (!isWithin(test, top)) return `${test} belongs in ${top}/.`;
        if (CROSS_LAYER.some((folder) => isWithin(test, `${top}/${folder}`))) return [];
        const mirrored = posix.join(source, posix.relative(top, posix.dirname(test)));
        if (!folders.has(mirrored)) return `${test} mirrors ${mirrored}/, which does not exist.`;
        if (mirrored !== source) return [];
        const imports = pathsOf(test).filter((path) => isWithin(path, source) && !isWithin(path, top));
        const [layer = source, ...others] = new Set(
          imports.map((path) => foldersOf(path).find((folder) => posix.dirname(folder) === source) ?? source),
        );
        if (layer === source || others.length > 0) return [];
        return `${test} imports only from ${layer}/, so it belongs in ${top}/${posix.basename(layer)}/.`;
      });
  });
}
