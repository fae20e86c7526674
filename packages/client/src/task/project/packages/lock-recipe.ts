import { joinPaths } from "../../../base/paths.ts";
import { shellQuoted } from "../../../base/shell-syntax.ts";
import { packageUrlsIn } from "./addresses.ts";
import type { PythonProject } from "./declaration.ts";
import { type LockedPackages, readPoetryLock, readUvLock } from "./lock-files.ts";
import { requiredPython } from "./python.ts";
import { optionValuesIn, type PackageUsage } from "./requests.ts";
import {
  ALLOW_OLDER_TORCH,
  buildCleanupLines,
  CUSTOM_PYTHON_DIR,
  commandInFolder,
  echoToStderr,
  INSTALL_POETRY,
  INSTALL_UV,
  type InstallRecipe,
  installPythonCommand,
  installTorchIfMissing,
  quotedRelativePath,
  unlistedTorch,
  withPythonPathFallback,
  wrapperScriptLines,
} from "./setup-script.ts";
import { readText, resolveInProject, stringsOf, type Table, tableOf, valueAt } from "./text.ts";
import { isTorch, requiredCudaVersion } from "./torch.ts";
import { normalizePackageName } from "./versions.ts";

/** How uv or Poetry installs a project. */
interface SyncPlan extends LockedPackages {
  readonly file: string;
  /** The folder of the lock file. */
  readonly folder: string;
  readonly tools: readonly string[];
  /** The commands that install the dependencies, and then the project. */
  readonly commands: readonly [string, string | undefined];
  readonly last: readonly string[];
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
  const outside = locked.locals.filter(({ path }) => resolveInProject(folder, path) === undefined);
  const sync = [
    `uv sync --inexact${lock ? " --frozen" : ""}`,
    ...extras.map((extra) => `--extra ${extra}`),
    ...typed.map((group) => `--group ${group}`),
    ...(calls.some((words) => words.includes("--no-dev")) ? ["--no-dev"] : []),
    ...outside.map(({ name }) => `--no-install-package ${shellQuoted(name)}`),
  ].join(" ");
  const isPackage = valueAt(pyproject, "tool.uv.package") ?? pyproject["build-system"] !== undefined;
  const recipe = await syncRecipe(wishes, project, {
    ...locked,
    file,
    folder,
    tools: [INSTALL_UV],
    commands: isPackage ? [`${sync} --no-install-project`, project.build.prefix + sync] : [sync, undefined],
    last: [
      "export UV_NO_SYNC=1",
      ...(lock ? [] : [`rm -f ${quotedRelativePath(joinPaths(folder, "uv.lock"))}`]),
    ],
  });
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
  const install = [
    "poetry install --no-interaction --no-root",
    ...extras.map((extra) => `--extras ${extra}`),
  ].join(" ");
  return syncRecipe(wishes, project, {
    ...readPoetryLock(lock, file, optional),
    file,
    folder,
    tools: [INSTALL_UV, INSTALL_POETRY],
    commands: [install, project.isPackage ? "poetry install --no-interaction --only-root" : undefined],
    last: [],
  });
}

/**
 * Installs into `.venv`, as the tool does locally. That folder is never downloaded with the result. The environment can
 * import the image's packages unless it has its own torch.
 */
async function syncRecipe(
  { files, imports }: PackageUsage,
  project: PythonProject,
  sync: SyncPlan,
): Promise<InstallRecipe> {
  const {
    file,
    folder,
    requirements,
    addresses,
    commands: [dependencies, own],
  } = sync;
  const [, chosen] =
    /^\s*(?:cpython[-@])?(3\.\d+)/m.exec(
      (await readText(files, joinPaths(folder, ".python-version")))?.text ?? "",
    ) ?? [];
  const python =
    chosen === undefined
      ? requiredPython(sync.python, requirements)
      : requiredPython(`${sync.python},=${chosen}`, []);
  const pin = requirements.find(isTorch);
  const venv = quotedRelativePath(joinPaths(folder, ".venv"));
  const unlisted = pin === undefined && python !== undefined ? unlistedTorch(imports, requirements) : [];
  const locals = sync.locals.map(({ name, path }) => ({
    name,
    path,
    inside: resolveInProject(folder, path),
  }));
  const built = locals.flatMap(({ inside }) =>
    inside === undefined || inside === project.folder || /\.(whl|gz|zip)$/.test(inside) ? [] : inside,
  );
  const lines = [
    ...sync.tools,
    ...(python
      ? [
          `export UV_PYTHON='${python.versions}'`,
          `uv python find --system --no-project "$UV_PYTHON" >/dev/null 2>&1 || { ${installPythonCommand(python)}; PATH="${CUSTOM_PYTHON_DIR}/bin:$PATH"; }`,
        ]
      : []),
    ...(pin ? [echoToStderr(`${file} has its own torch, so the image's packages are not used.`)] : []),
    `uv venv --quiet --allow-existing --no-project ${pin ? "--seed" : "--system-site-packages"} ${venv}`,
    `. ${venv}/bin/activate`,
    "user=",
    commandInFolder(project.folder, dependencies),
    ...(own === undefined
      ? []
      : await withPythonPathFallback(files, project.folder, commandInFolder(project.folder, own))),
    ...(unlisted.length > 0 ? [ALLOW_OLDER_TORCH, ...installTorchIfMissing(unlisted)] : []),
    ...(pin ? [] : wrapperScriptLines("$VIRTUAL_ENV")),
    ...(await buildCleanupLines(files, own && project.folder, built)),
    ...sync.last,
  ];
  const outside = locals.filter(({ inside }) => inside === undefined);
  const cuda = requiredCudaVersion(
    requirements,
    addresses.map(({ url }) => url).filter((url) => url.includes("/torch-")),
  );
  return {
    names: [file, ...(own === undefined ? [] : ["the project"])],
    lines,
    paths: [file, project.file, ...locals.flatMap(({ inside }) => inside ?? [])],
    addresses,
    torch: pin && { pin, isCertain: true },
    cuda,
    warnings: outside.map(({ name, path }) => ({
      kind: "package-skipped",
      message: `${file} takes ${name} from ${path}, which is outside the project and cannot be installed.`,
    })),
  };
}
