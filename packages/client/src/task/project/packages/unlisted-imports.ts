/** Handles packages that a project imports but does not list, usually because the user installed them by hand. */

import { msg, onCommandLine } from "@dekuper/protocol/internal";
import { type TaskWarning, taskWarning } from "../../../model/task-problems.ts";
import { distributionOf, isStdlibModule } from "./import-names.ts";
import { type InstallRecipe, optionFor } from "./recipe.ts";
import type { PackageUsage } from "./requests.ts";
import { readText } from "./text.ts";
import { normalizePackageName } from "./versions.ts";

/** Modules that every PyTorch image has, plus `dekuper`, which every pod has. */
const PREINSTALLED_MODULES = /^(torch|torchvision|triton|numpy|setuptools|pip|typing_extensions|dekuper)$/;

interface UnlistedImportsPlan extends Pick<InstallRecipe, "names" | "options"> {
  readonly warnings: readonly TaskWarning[];
}

/**
 * Returns the options that install well-known imported packages if they are missing. Other imports only cause a warning,
 * because their name on the index may belong to an unrelated package. `own` holds the names of the project's modules.
 */
export async function unlistedImports(
  { files, modules }: PackageUsage,
  recipe: InstallRecipe,
  own: ReadonlySet<string>,
): Promise<UnlistedImportsPlan> {
  if (recipe.isLocked || recipe.isOffline) return { names: [], options: [], warnings: [] };
  const texts = await Promise.all(
    recipe.paths.map(async (path) => (await readText(files, path))?.text ?? ""),
  );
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
  // If the project lists any packages, unknown imports may be their transitive dependencies.
  const unknown = recipe.names.length > 0 ? [] : missing.filter((name) => !known.includes(name));
  const pairs = known.map((name) =>
    distributionOf(name) === name ? name : `${name}=${distributionOf(name)}`,
  );
  const message = msg`The code imports ${unknown.join(", ")}, and the project lists no packages. If the image lacks that, the run fails: add a requirements.txt${onCommandLine(", or `--with PACKAGE`")}.`;
  return {
    names: known.length > 0 ? [`the imported ${known.join(", ")}`] : [],
    options: optionFor("--imports", pairs),
    warnings: unknown.length > 0 ? [taskWarning("unlisted-imports", message)] : [],
  };
}
