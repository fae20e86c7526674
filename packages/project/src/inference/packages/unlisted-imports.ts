/** Handles packages that a project imports but does not list, usually because the user installed them by hand. */

import { distributionOf, isStdlibModule } from "./import-names.ts";
import { type InstallRecipe, optionFor } from "./recipe.ts";
import type { PackageUsage } from "./requests.ts";
import { scanText } from "./text.ts";
import { normalizePackageName } from "./versions.ts";

/** Modules that every PyTorch image has, plus `dekuper`, which every pod has. */
const PREINSTALLED_MODULES = /^(torch|torchvision|triton|numpy|setuptools|pip|typing_extensions|dekuper)$/;

/**
 * Returns the options that install well-known imported packages if they are missing. Others are never installed,
 * because their name on the index may belong to an unrelated package. `own` holds the names of the project's modules.
 */
export async function unlistedImports(
  { files, modules }: PackageUsage,
  recipe: InstallRecipe,
  own: ReadonlySet<string>,
): Promise<Pick<InstallRecipe, "names" | "options">> {
  if (recipe.isLocked || recipe.isOffline) return { names: [], options: [] };
  const texts = await Promise.all(recipe.paths.map(async (path) => (await scanText(files, path)) ?? ""));
  const listed = new Set(
    texts
      .join("\n")
      .replace(/#.*/g, "")
      .match(/\w[\w.-]*/g)
      ?.map(normalizePackageName),
  );
  for (const { name } of recipe.requirements) listed.add(name);
  const missing = modules.filter(
    (name) =>
      ![own.has(name), isStdlibModule(name), PREINSTALLED_MODULES.test(name)].includes(true) &&
      !listed.has(distributionOf(name) ?? normalizePackageName(name)),
  );
  const known = missing.filter((name) => distributionOf(name) !== undefined);
  const pairs = known.map((name) =>
    distributionOf(name) === name ? name : `${name}=${distributionOf(name)}`,
  );
  return {
    names: known.length > 0 ? [`the imported ${known.join(", ")}`] : [],
    options: optionFor("--imports", pairs),
  };
}
