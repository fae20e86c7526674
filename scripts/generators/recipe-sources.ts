import { globSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { type GeneratedFile, pathOf } from "./generated-file.ts";

/** The recipes' scripts as a module, which reaches the bundled command and the browser alike. */
export const recipeSources: GeneratedFile = {
  path: "packages/tune/src/recipes/sources.ts",
  render: async () => {
    const paths = globSync("packages/python/recipes/*.{py,txt}", { cwd: pathOf(".") }).sort();
    const files = paths.map((path) => [basename(path), readFileSync(pathOf(path), "utf8")]);
    return `// Generated from packages/python/recipes by scripts/generators/recipe-sources.ts. Do not edit.
// biome-ignore format: generated
export const RECIPE_SOURCES: Readonly<Record<string, string>> = ${JSON.stringify(Object.fromEntries(files), null, 2)};
`;
  },
};
