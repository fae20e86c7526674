import { joinPaths } from "../../base/paths.ts";
import { packageUrlsIn } from "./addresses.ts";
import type { PythonProject } from "./declaration.ts";
import { findPath } from "./local-paths.ts";
import { type LockedPackages, readPoetryLock, readUvLock } from "./lock-files.ts";
import { requiredPython } from "./python.ts";
import {
  flagIf,
  type InstallRecipe,
  optionFor,
  projectOptions,
  pythonOptions,
  unlistedTorchOptions,
} from "./recipe.ts";
import { optionValuesIn, type PackageUsage } from "./requests.ts";
import { scanText, stringsOf, type Table, tableOf, valueAt } from "./text.ts";
import { isTorch, requiredCudaVersion, withoutLiftedTorch } from "./torch.ts";
import { normalizePackageName } from "./versions.ts";

/** How uv or Poetry installs a project. */
interface SyncPlan extends LockedPackages {
  readonly file: string;
  /** The folder of the lock file. */
  readonly folder: string;
  readonly options: readonly string[];
}

/** Installs with uv. `lock` is the workspace's lock file in `folder`. Without one, uv resolves dependencies in the pod. */
export async function uvRecipe(
  wishes: PackageUsage,
  project: PythonProject,
  folder: string,
  lock: Table | undefined,
): Promise<InstallRecipe> {
  const { pyproject, extras } = project;
  const calls = wishes.callsOf("uv");
  const typed = optionValuesIn(calls, "--group");
  const groups = [...stringsOf(valueAt(pyproject, "tool.uv.default-groups") ?? "dev"), ...typed];
  const file = lock ? joinPaths(folder, "uv.lock") : project.file;
  const sources = packageUrlsIn(
    JSON.stringify(valueAt(pyproject, "tool.uv") ?? {}).replaceAll('"git":"', '"git+'),
    file,
  );
  const locked = lock
    ? readUvLock(lock, file, {
        member: project.folder.slice(folder.length).replace(/^\//, "") || ".",
        extras,
        groups,
      })
    : { ...project, addresses: [...project.addresses, ...sources], locals: [] };
  const options = [
    ...optionFor("--uv-sync", [folder]),
    ...optionFor("--group", typed),
    ...flagIf(
      "--no-dev",
      calls.some((words) => words.includes("--no-dev")),
    ),
    ...flagIf(
      "--frozen",
      calls.some((words) => words.includes("--frozen")),
    ),
  ];
  // The installer updates a lock file that lacks a dependency.
  const isBehind = project.requirements.some(
    ({ name }) => !locked.requirements.some((one) => one.name === name),
  );
  const isPackage = valueAt(pyproject, "tool.uv.package") ?? pyproject["build-system"] !== undefined;
  const recipe = await syncRecipe(
    wishes,
    { ...project, isPackage: isPackage === true },
    {
      ...locked,
      addresses: [...locked.addresses, ...(isBehind ? [...project.addresses, ...sources] : [])],
      file,
      folder,
      options,
    },
  );
  return { ...recipe, isLocked: lock !== undefined };
}

export function poetryRecipe(
  wishes: PackageUsage,
  project: PythonProject,
  lock: Table,
): Promise<InstallRecipe> {
  const { folder, extras } = project;
  const file = joinPaths(folder, "poetry.lock");
  const optional = extras.flatMap((extra) =>
    stringsOf(tableOf(lock.extras)[normalizePackageName(extra)]).map(normalizePackageName),
  );
  return syncRecipe(wishes, project, {
    ...readPoetryLock(lock, file, optional),
    file,
    folder,
    options: ["--poetry"],
  });
}

/** The environment can import the image's packages unless it has its own torch. */
async function syncRecipe(
  { files, imports, unpinned }: PackageUsage,
  project: PythonProject,
  sync: SyncPlan,
): Promise<InstallRecipe> {
  const { file, folder, requirements, addresses } = sync;
  const pinned = withoutLiftedTorch(requirements, unpinned);
  const [, chosen] =
    /^\s*(?:cpython[-@])?(3\.\d+)/m.exec(
      (await scanText(files, joinPaths(folder, ".python-version"))) ?? "",
    ) ?? [];
  const python =
    chosen === undefined
      ? requiredPython(sync.python, pinned)
      : requiredPython(`${sync.python},=${chosen}`, []);
  const pin = pinned.find(isTorch);
  const references = await Promise.all(
    sync.locals.map(async ({ name, path }) => ({
      name: normalizePackageName(name),
      file,
      isHandled: true,
      ...(await findPath(files, folder, path)),
    })),
  );
  const options = [
    ...sync.options,
    ...projectOptions(project),
    ...pythonOptions(python),
    ...(pin ? ["--own-torch"] : python ? unlistedTorchOptions(imports, requirements) : []),
  ];
  const cuda = requiredCudaVersion(
    pinned,
    addresses.map(({ url }) => url).filter((url) => url.includes("/torch-")),
  );
  return {
    names: [file, ...(project.isPackage ? ["the project"] : [])],
    options,
    requirements,
    sets: python ? ["conda"] : [],
    paths: [file, project.file],
    project,
    references,
    isSynced: true,
    addresses,
    torch: pin && { pin, isCertain: true },
    cuda,
    warnings: [],
  };
}
