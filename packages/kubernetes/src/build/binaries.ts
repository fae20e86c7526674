import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { tellEachSecond } from "../progress.ts";
import { goEnvironment } from "../tools/go.ts";
import type { CondaOptions } from "../tools/micromamba.ts";
import { BINARY_RECIPES, type BinaryRecipe, buildArguments, CONTAINERD_RECIPE } from "./binary-recipes.ts";
import { BuildProgress } from "./build-progress.ts";
import { ensureCondaPrograms } from "./conda.ts";
import { ensureContainerd } from "./containerd.ts";
import { chooseDistribution, type DistributionOptions } from "./distribution.ts";
import { buildPrograms, type GoOptions, listPackages, readGoVersion } from "./go-build.ts";
import { type CacheOptions, makeOnce } from "./make-once.ts";

export interface EnsureBinariesOptions extends CondaOptions, DistributionOptions {
  /** Default: every program of the cluster. */
  recipes?: readonly BinaryRecipe[];
}

/** Returns a folder with all programs of the cluster. Installs and builds those that the cache lacks. */
export async function ensureBinaries(options: EnsureBinariesOptions): Promise<string> {
  if (options.recipes) return buildBinaries(options.recipes, options);
  if (chooseDistribution(options, { env: options.env }) === "source")
    return buildBinaries(BINARY_RECIPES, options);
  const kubernetes = await ensureCondaPrograms(options);
  const containerd = await ensureContainerd(options, (cache) => buildBinaries([CONTAINERD_RECIPE], cache));
  return buildBinaries([], options, [kubernetes, containerd]);
}

/**
 * Builds programs, or finds them in the cache by a digest of their recipe. Finished programs and Go's own cache are kept,
 * so an interrupted build continues where it stopped. Returns a folder with them and those of the folders `installed`.
 */
async function buildBinaries(
  recipes: readonly BinaryRecipe[],
  options: CacheOptions,
  installed: readonly string[] = [],
): Promise<string> {
  const { cacheDir, signal } = options;
  const env = { ...process.env, GOFLAGS: "", ...(await goEnvironment({ ...options, env: process.env })) };
  const goVersion = await readGoVersion(env);
  const keys = recipes.map((recipe) => recipeKey(recipe, goVersion));
  const root = join(cacheDir, "kubernetes", "binaries");
  const binDir = join(root, `bin-${digest([...keys, ...installed].join("\n"))}`);
  // A folder of nothing but links need not wait for another build.
  const lockFile = join(root, recipes.length > 0 ? "build.lock" : "links.lock");
  return makeOnce(binDir, { ...options, lockFile }, async (draft, onProgress, scratch) => {
    const outputs = recipes.map((recipe, index) => join(root, `${recipe.name}-${keys[index]}`));
    await buildMissing(recipes, outputs, { onProgress, signal, scratch, env });
    for (const [index, { programs, links }] of recipes.entries()) {
      const built = outputs[index] ?? "";
      for (const program of programs) symlinkSync(join(built, program), join(draft, program));
      for (const link of links) symlinkSync(join(built, programs[0] ?? ""), join(draft, link));
    }
    for (const folder of installed)
      for (const program of readdirSync(folder)) symlinkSync(join(folder, program), join(draft, program));
  });
}

async function buildMissing(
  recipes: readonly BinaryRecipe[],
  outputs: readonly string[],
  options: GoOptions,
): Promise<void> {
  const missing = recipes.filter((_, index) => !existsSync(outputs[index] ?? ""));
  const progress = new BuildProgress(await listPackages(missing, options));
  const startedAt = performance.now();
  const line = (): string => progress.text((performance.now() - startedAt) / 1000);
  for (const recipe of missing) {
    const output = outputs[recipes.indexOf(recipe)] ?? "";
    progress.begin(recipe.name);
    await tellEachSecond(options.onProgress, line, () => buildPrograms(recipe, output, progress, options));
    progress.end();
  }
}

/** Computes a digest of a recipe from its files without tests, its command line and the compiler. */
function recipeKey(recipe: BinaryRecipe, goVersion: string): string {
  const files = readdirSync(recipe.moduleDir, { recursive: true, encoding: "utf8" }).filter(
    (name) => /\.(go|mod|sum|txt|py)$/.test(name) && !name.endsWith("_test.go"),
  );
  const contents = files
    .sort()
    .map((name) => `${name}\n${readFileSync(join(recipe.moduleDir, name), "utf8")}`);
  return digest(
    [goVersion, ...buildArguments(recipe, "OUT"), ...recipe.programs, ...recipe.links, ...contents].join(
      "\0",
    ),
  );
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 12);
}
