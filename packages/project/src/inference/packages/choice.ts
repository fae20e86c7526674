import type { TaskWarning } from "@dekuper/protocol";
import { folderAndAncestors, joinPaths } from "../../base/paths.ts";
import { CONDA_FILE, condaRecipe, readCondaFile } from "./conda-recipe.ts";
import {
  type DeclaredDependencies,
  type PythonProject,
  parseTomlOrWarn,
  readInlineMetadata,
  readPythonProject,
} from "./declaration.ts";
import { hasUvMember } from "./lock-files.ts";
import { poetryRecipe, uvRecipe } from "./lock-recipe.ts";
import { pipRecipe, type RequirementGroup, requirementGroupOf } from "./pip-recipe.ts";
import { type InstallRecipe, optionFor } from "./recipe.ts";
import type { PackageUsage } from "./requests.ts";
import { requirementFilesIn } from "./requirement-files.ts";
import { readText, tableOf, valueAt } from "./text.ts";
import { isTorch, requiredCudaVersion } from "./torch.ts";
import { normalizePackageName } from "./versions.ts";

/**
 * Chooses how to install a project's dependencies. A script's inline metadata adds to them, unless uv starts the script.
 * The nearest folder with package files decides. Within that folder, the tool that the command calls wins, followed by uv.lock, poetry.lock,
 * requirements files, environment.yml, and finally the dependencies in the project's metadata.
 */
export async function chooseRecipe(
  wishes: PackageUsage,
  { folders, script: path }: { readonly folders: readonly string[]; readonly script?: string | undefined },
  warnings: TaskWarning[],
): Promise<InstallRecipe> {
  const script = path === undefined ? undefined : await readInlineMetadata(wishes.files, path, warnings);
  const isByUv = wishes
    .callsOf("uv")
    .some((words) => words.includes("run") && !words.some((word) => /^(python|torchrun)/.test(word)));
  if (script !== undefined && isByUv) return uvScriptRecipe(script);
  const recipe = await projectRecipe(wishes, folders, script, warnings);
  if (script === undefined) return recipe;
  return {
    ...recipe,
    names: [...recipe.names, `the dependencies of ${script.file}`],
    options: [...recipe.options, ...optionFor("--script", [script.file])],
    addresses: [...recipe.addresses, ...script.addresses],
  };
}

/** uv creates the script's environment when the command starts, and may download a Python build from GitHub. */
function uvScriptRecipe({ requirements, addresses }: DeclaredDependencies): InstallRecipe {
  const pin = requirements.find(isTorch);
  return {
    names: ["uv"],
    isIsolated: true,
    options: [],
    paths: [],
    requirements,
    addresses,
    sets: ["github"],
    torch: pin && { pin, isCertain: true },
    cuda: requiredCudaVersion(requirements, []),
    warnings: [],
  };
}

async function projectRecipe(
  wishes: PackageUsage,
  folders: readonly string[],
  script: DeclaredDependencies | undefined,
  warnings: TaskWarning[],
): Promise<InstallRecipe> {
  const runs = (...programs: string[]) => programs.some((one) => wishes.callsOf(one).length > 0);
  const projects: (PythonProject | undefined)[] = [];
  for (const folder of folders) projects.push(await readPythonProject(wishes, folder, warnings));
  const project = projects.find((one) => one !== undefined);
  const groups: RequirementGroup[] = [];
  for (const [at, folder] of folders.entries()) {
    const paths = await requirementFilesIn(wishes.files, folder, wishes.gpus);
    const names = (await wishes.files.list(folder))
      .filter((name) => CONDA_FILE.test(name))
      .toSorted()
      .toReversed();
    const [exported, conda] = await Promise.all(
      [paths[0], names[0] && joinPaths(folder, names[0])].map((file) =>
        file ? readCondaFile(wishes, file, warnings) : undefined,
      ),
    );
    const group = exported ? undefined : await requirementGroupOf(wishes, folder, paths);
    if (groups.length === 0) {
      const environment = conda ?? exported;
      if (environment && runs("conda", "mamba", "micromamba"))
        return condaRecipe(wishes, environment, project);
      const locked = projects[at] && (await lockRecipe(wishes, projects[at], group !== undefined, warnings));
      if (locked) return locked;
      if (environment && (!group || environment.includesRequirements))
        return condaRecipe(wishes, environment, project);
    }
    // Install the outermost folder's requirements first, so that the pins nearest to the script win.
    if (group) groups.unshift(group);
    if (projects[at]) break;
  }
  return pipRecipe(wishes, groups, { project, script });
}

async function lockRecipe(
  wishes: PackageUsage,
  project: PythonProject,
  hasRequirements: boolean,
  warnings: TaskWarning[],
): Promise<InstallRecipe | undefined> {
  const lockAt = async (path: string) => parseTomlOrWarn(await readText(wishes.files, path), path, warnings);
  const poetry = await lockAt(joinPaths(project.folder, "poetry.lock"));
  if (poetry && wishes.callsOf("poetry").length > 0) return poetryRecipe(wishes, project, poetry);
  for (const folder of folderAndAncestors(project.folder)) {
    const lock = await lockAt(joinPaths(folder, "uv.lock"));
    const member = project.folder.slice(folder.length).replace(/^\//, "");
    if (lock && (member === "" || hasUvMember(lock, member))) return uvRecipe(wishes, project, folder, lock);
  }
  if (poetry) return poetryRecipe(wishes, project, poetry);
  // pip would ignore `tool.uv.sources` and use the index, where the same name may belong to someone else's package.
  const sources = Object.keys(tableOf(valueAt(project.pyproject, "tool.uv.sources"))).map(
    normalizePackageName,
  );
  // uv would fetch even the sources of development tools, so those alone are no reason to use it.
  const usesSource = (name: string) =>
    project.isDynamic ||
    wishes.callsOf("uv").length > 0 ||
    wishes.imports.has(name) ||
    project.requirements.some((one) => one.name === name);
  const hasSources = sources.some(usesSource) && !hasRequirements;
  const isSynced = wishes.callsOf("uv").some(([verb]) => verb === "sync");
  return hasSources || isSynced ? uvRecipe(wishes, project, project.folder, undefined) : undefined;
}
