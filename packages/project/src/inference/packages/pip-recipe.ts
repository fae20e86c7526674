import type { TaskWarning } from "@dekuper/protocol";
import type { DeclaredDependencies, PythonProject } from "./declaration.ts";
import { type PythonRequest, requiredPython } from "./python.ts";
import {
  flagIf,
  type InstallRecipe,
  optionFor,
  projectOptions,
  pythonOptions,
  unlistedTorchOptions,
} from "./recipe.ts";
import type { PackageUsage } from "./requests.ts";
import { type RequirementList, RequirementReader } from "./requirement-files.ts";
import { stringsOf, tableOf } from "./text.ts";
import { requiredCudaVersion, torchPinOf, withoutLiftedTorch } from "./torch.ts";
import { type Requirement, requirementsIn } from "./versions.ts";

/** Requirements files that are installed by a single pip command. */
export interface RequirementGroup {
  readonly paths: readonly string[];
  readonly list: RequirementList;
}

/** Packages that compile CUDA code, or fetch their wheels from GitHub. Only the plan needs to know them. */
const BUILT_WITH_TORCH = /^(flash-attn|mamba-ssm|causal-conv1d|torch-(scatter|sparse|cluster))$/;

export const isBuiltWithTorch = ({ name }: Requirement): boolean => BUILT_WITH_TORCH.test(name);

/** Reads a folder's requirements files. Returns undefined if they list no packages. */
export async function requirementGroupOf(
  { files }: PackageUsage,
  folder: string,
  paths: readonly string[],
): Promise<RequirementGroup | undefined> {
  const reader = new RequirementReader(files, folder);
  for (const path of paths) await reader.addFile(path);
  const { list } = reader;
  if (!list.hasPackages && list.warnings.length === 0) return undefined;
  return { paths, list };
}

/** Installs on top of the image's packages, as far as their torch and Python allow. */
export function pipRecipe(
  wishes: PackageUsage,
  groups: readonly RequirementGroup[],
  {
    project,
    script,
  }: { readonly project?: PythonProject | undefined; readonly script?: DeclaredDependencies | undefined },
): InstallRecipe {
  const lists = groups.map(({ list }) => list);
  const locals = lists.flatMap((list) => list.locals);
  const isOffline = lists.some(({ options }) => options.has("--no-index"));
  const own = project !== undefined && locals.includes(project.folder) ? undefined : project;
  // If there are requirements files, the dependencies in the project's metadata may be stale, so they must not fail the run.
  const main = groups.length === 0 ? own : undefined;
  const included = own === undefined ? project : undefined;
  const requirements = [...lists, script, main, included].flatMap((one) => one?.requirements ?? []);
  const addresses = [...lists, script, project].flatMap((one) => one?.addresses ?? []);
  const pinned = withoutLiftedTorch(requirements, wishes.unpinned).filter(
    ({ name }) => !wishes.unpinned.includes(name),
  );
  const python = isOffline ? undefined : requiredPython(script?.python || (project?.python ?? ""), pinned);
  const pin = torchPinOf(pinned);
  const hasWheel = (name: string) =>
    addresses.some(({ url }) => url.replaceAll("_", "-").includes(`/${name}-`));
  const compiled = requirements.filter(({ name }) => BUILT_WITH_TORCH.test(name) && !hasWheel(name));
  const withoutWheels = new Set(python?.old.map(({ name }) => name.replace("transformers", "tokenizers")));
  const hasPackages = groups.length + requirements.length > 0 || project?.isPackage === true;
  const isRunByTool = ["uv", "poetry"].flatMap(wishes.callsOf).some((words) => words.includes("run"));
  const packages = [
    ...optionFor(
      "-r",
      groups.flatMap(({ paths }) => paths),
    ),
    ...projectOptions(project),
    ...optionFor("--package", groups.length === 0 ? importedDevelopmentPackages(wishes, project) : []),
    ...pythonOptions(python),
    ...optionFor("--only-binary", withoutWheels.size > 0 ? [[...withoutWheels].join()] : []),
    ...(isOffline ? ["--no-index"] : unlistedTorchOptions(wishes.imports, requirements)),
  ];
  const options = [...(hasPackages ? packages : []), ...flagIf("--for-run", isRunByTool)];
  return {
    names: [
      ...groups.flatMap(({ paths }) => paths),
      ...(own && (own.isDynamic || own.requirements.length > 0) ? [own.file] : []),
      ...(project?.isPackage ? ["the project"] : []),
    ],
    options,
    requirements,
    paths: [...lists.flatMap(({ paths }) => paths), ...(project ? [project.file] : [])],
    addresses,
    isOffline,
    project,
    references: lists.flatMap(({ references }) => references),
    // Any package may turn out to need another Python, which comes from conda-forge.
    sets: [...(compiled.length > 0 ? ["github"] : []), ...(isOffline ? [] : ["conda"])],
    torch: pin && { pin, isCertain: false },
    cuda: requiredCudaVersion(
      pinned,
      addresses.map(({ url }) => url),
    ),
    warnings: [
      ...lists.flatMap(({ warnings }) => warnings),
      ...oldPinWarnings(python, wishes),
      ...compilerWarnings(compiled),
    ],
  };
}

/** Returns the packages of the group `dev` that the code imports. At home, uv installs that group by default. */
function importedDevelopmentPackages(
  { imports }: PackageUsage,
  project: PythonProject | undefined,
): string[] {
  return stringsOf(tableOf(project?.pyproject["dependency-groups"]).dev).filter(
    (line) =>
      !line.includes("@") &&
      requirementsIn(line, "").some(({ name }) => imports.has(name) && !/^torch(vision|audio)?$/.test(name)),
  );
}

function oldPinWarnings(python: PythonRequest | undefined, { keepsImageTorch }: PackageUsage): TaskWarning[] {
  const [oldest] = python?.old ?? [];
  if (!python?.isRare || oldest === undefined) return [];
  const outcome = keepsImageTorch
    ? `--image-torch keeps that Python, so lift this pin too: --with ${oldest.name}`
    : `Setup then installs Python ${python.best}, without the image's torch and other packages.`;
  const message = `${oldest.file} asks for ${oldest.name}${oldest.versions}, which is too old for the image's Python. ${outcome}`;
  return [{ kind: "packages", message }];
}

function compilerWarnings([first]: readonly Requirement[]): TaskWarning[] {
  if (first === undefined) return [];
  const message = `${first.file} asks for ${first.name}, which compiles on paid time unless the image has it, and needs nvcc for that. The address of a wheel avoids both.`;
  return [{ kind: "packages", message }];
}
