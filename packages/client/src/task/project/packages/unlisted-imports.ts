/** Handles packages that a project imports but does not list, usually because the user installed them by hand. */
import type { TaskWarning } from "../../../model/task-problems.ts";
import { distributionOf, isStdlibModule } from "./import-names.ts";
import type { PackageUsage } from "./requests.ts";
import { type InstallRecipe, PIP_INSTALL, TORCH_CONSTRAINTS_FILE } from "./setup-script.ts";
import { readText } from "./text.ts";
import { normalizePackageName } from "./versions.ts";

/** Modules that every PyTorch image has, plus `dekuper`, which every pod has. */
const PREINSTALLED_MODULES = /^(torch|torchvision|triton|numpy|setuptools|pip|typing_extensions|dekuper)$/;

interface UnlistedImportsPlan extends Pick<InstallRecipe, "names" | "lines"> {
  readonly warnings: readonly TaskWarning[];
}

/**
 * Returns shell lines that install well-known imported packages if they are missing. Other imports only cause a warning,
 * because their name on the index may belong to an unrelated package. `own` holds the names of the project's modules.
 */
export async function unlistedImports(
  { files, modules }: PackageUsage,
  recipe: InstallRecipe,
  own: ReadonlySet<string>,
): Promise<UnlistedImportsPlan> {
  if (recipe.isLocked || recipe.isOffline) return { names: [], lines: [], warnings: [] };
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
  const missing = modules.filter(
    (name) =>
      ![own.has(name), isStdlibModule(name), PREINSTALLED_MODULES.test(name)].includes(true) &&
      !listed.has(distributionOf(name) ?? normalizePackageName(name)),
  );
  const known = missing.filter((name) => distributionOf(name) !== undefined);
  // If the project lists any packages, unknown imports may be their transitive dependencies.
  const unknown = recipe.names.length > 0 ? [] : missing.filter((name) => !known.includes(name));
  const pairs = known.map((name) => `${name}=${distributionOf(name)}`).join(" ");
  const lines = [
    `imported=$(python3 -c 'import importlib.util as u, sys`,
    `print(*(p.split("=")[1] for p in sys.argv[1:] if not u.find_spec(p.split("=")[0])))' ${pairs})`,
    `[ -z "$imported" ] || ${PIP_INSTALL} --quiet $user -c ${TORCH_CONSTRAINTS_FILE} $imported || true`,
  ];
  const message = `The code imports ${unknown.join(", ")}, and the project lists no packages. If the image lacks that, the run fails: add a requirements.txt.`;
  return {
    names: known.length > 0 ? [`the imported ${known.join(", ")}`] : [],
    lines: known.length > 0 ? lines : [],
    warnings: unknown.length > 0 ? [{ kind: "unlisted-imports", message }] : [],
  };
}
