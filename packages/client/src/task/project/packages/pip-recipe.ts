import { shellQuoted } from "../../../base/shell-syntax.ts";
import type { TaskWarning } from "../../../model/task-problems.ts";
import { isGit } from "./addresses.ts";
import {
  buildOptions,
  DEPENDENCIES_FILE,
  type DeclaredDependencies,
  type PythonProject,
} from "./declaration.ts";
import { type PythonRequest, requiredPython } from "./python.ts";
import type { PackageUsage } from "./requests.ts";
import { type RequirementList, RequirementReader } from "./requirement-files.ts";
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
  PIP_INSTALL,
  quotedRelativePath,
  TORCH_CONSTRAINTS_FILE,
  unlistedTorch,
  withPythonPathFallback,
  withShellFallback,
} from "./setup-script.ts";
import { requiredCudaVersion, torchPinOf } from "./torch.ts";
import { compareVersions, type Requirement, versionBounds } from "./versions.ts";

/** Requirements files that are installed by a single pip command. */
export interface RequirementGroup {
  readonly paths: readonly string[];
  readonly list: RequirementList;
  /** Shell lines to run before pip. */
  readonly lines: readonly string[];
  readonly folder: string;
  readonly words: readonly string[];
}

/** Packages whose setup.py imports torch and compiles CUDA code. */
const BUILT_WITH_TORCH = /^(flash-attn|mamba-ssm|causal-conv1d|torch-(scatter|sparse|cluster))$/;
const VENV = "/tmp/venv";
const PIP_LOG_FILE = "/tmp/pip.log";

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
  const start = list.hasPaths ? folder : "";
  const named = paths.flatMap((path) => ["-r", start === "" ? path : path.slice(start.length + 1)]);
  const copy = `/tmp/requirements${folder === "" ? "" : `-${folder.replace(/\W+/g, "-")}`}`;
  return { paths, list, folder: start, ...(reader.repaired(copy) ?? { lines: [], words: named }) };
}

/**
 * Installs with pip on top of the image's packages, with torch constrained to the image's version. If that fails, it falls
 * back to a separate environment, because the image's torchvision and CUDA libraries would break a different torch.
 */
export async function pipRecipe(
  wishes: PackageUsage,
  groups: readonly RequirementGroup[],
  {
    project,
    script,
  }: { readonly project?: PythonProject | undefined; readonly script?: DeclaredDependencies | undefined },
): Promise<InstallRecipe> {
  const lists = groups.map(({ list }) => list);
  const locals = lists.flatMap((list) => list.locals);
  const isOffline = lists.some(({ options }) => options.has("--no-index"));
  const own = project !== undefined && locals.includes(project.folder) ? undefined : project;
  const declared = script ?? own;
  // If there are requirements files, the dependencies in the project's metadata may be stale, so they must not fail the run.
  const main = groups.length === 0 ? declared : undefined;
  const included = own === undefined ? project : undefined;
  const requirements = [...lists, main, included].flatMap((one) => one?.requirements ?? []);
  const addresses = [...lists, declared ?? included].flatMap((one) => one?.addresses ?? []);
  const python = isOffline ? undefined : requiredPython((script ?? project)?.python ?? "", requirements);
  const pin = torchPinOf(requirements);
  const hasWheel = (name: string) =>
    addresses.some(({ url }) => url.replaceAll("_", "-").includes(`/${name}-`));
  const compiled = requirements.filter(({ name }) => BUILT_WITH_TORCH.test(name) && !hasWheel(name));
  const needsImage = locals.length > 0 && (isOffline || included?.build.needsImage === true);
  const withoutWheels = new Set(python?.old.map(({ name }) => name.replace("transformers", "tokenizers")));
  const options = [
    // Otherwise pip would compile for minutes before failing.
    ...(withoutWheels.size > 0 ? [`--only-binary ${[...withoutWheels].join(",")}`] : []),
    ...(locals.length > 0 ? ["--use-pep517"] : []),
    ...(compiled.length > 0 || needsImage ? ["--no-build-isolation"] : []),
    ...(addresses.some(isGit) ? ["--src /tmp/src"] : []),
  ];
  const pip = isOffline ? `${PIP_INSTALL} --no-index` : PIP_INSTALL;
  const install = [`${included?.build.prefix ?? ""}${pip} $user -c ${TORCH_CONSTRAINTS_FILE}`, ...options];
  const calls = (...more: string[]) => [
    ...groups.map(({ folder, words }) =>
      commandInFolder(folder, [...install, ...words.map(shellQuoted), ...more].join(" ")),
    ),
    ...(main?.lines.length ? [[...install, "-r", DEPENDENCIES_FILE, ...more].join(" ")] : []),
  ];
  // In hash-checking mode, pip rejects any package that is not in the file.
  const isClosed = isOffline || lists.some(({ options }) => options.has("--hash"));
  const unlisted = isClosed ? [] : unlistedTorch(wishes.imports, requirements);
  const lines = [
    ...[...groups, main].flatMap((one) => one?.lines ?? []),
    ...installWithFallback(calls, {
      python,
      pin,
      unlisted,
      isOffline,
      compiles: compiled.length > 0 && !isOffline,
    }),
    ...(own === undefined ? [] : await editableInstallLines(wishes, own, isOffline, main === undefined)),
    ...(await buildCleanupLines(wishes.files, own?.isPackage ? own.folder : undefined, locals)),
    ...uvAndPoetryLines(wishes),
  ];
  return {
    names: [
      ...groups.flatMap(({ paths }) => paths),
      ...(script ? [`the dependencies of ${script.file}`] : []),
      ...(own?.lines.length ? [own.file] : []),
      ...(project?.isPackage ? ["the project"] : []),
    ],
    lines,
    paths: [...lists.flatMap(({ paths }) => paths), ...(project ? [project.file] : [])],
    addresses,
    isOffline: isOffline && uvAndPoetryLines(wishes).length === 0,
    sets: compiled.length > 0 ? ["github"] : [],
    torch: pin && { pin, isCertain: false },
    cuda: requiredCudaVersion(
      requirements,
      addresses.map(({ url }) => url),
    ),
    warnings: [
      ...lists.flatMap(({ warnings }) => warnings),
      ...oldPinWarnings(python),
      ...compilerWarnings(compiled),
    ],
  };
}

interface PipAttemptOptions {
  readonly python: PythonRequest | undefined;
  readonly pin: Requirement | undefined;
  /** Torch packages that the code imports but the project does not list. */
  readonly unlisted: readonly string[];
  readonly isOffline: boolean;
  /** True if a package needs torch to be built. */
  readonly compiles: boolean;
}

/**
 * Returns shell lines that run pip on top of the image's packages, and retry without them if the image's torch or Python
 * may have caused a failure.
 */
function installWithFallback(calls: (...more: string[]) => string[], attempted: PipAttemptOptions): string[] {
  const { python, pin, unlisted, isOffline, compiles } = attempted;
  if (calls().length === 0) return [];
  const tools = compiles ? [`${PIP_INSTALL} --quiet $user setuptools wheel packaging psutil ninja`] : [];
  const torch = compiles
    ? [`${PIP_INSTALL} -c ${TORCH_CONSTRAINTS_FILE} ${shellQuoted(pin ? pin.name + pin.versions : "torch")}`]
    : [];
  const isForeseen = python !== undefined || pin !== undefined;
  const first = [...pythonCheck(python), ...(isForeseen ? calls() : calls("--log", PIP_LOG_FILE))];
  return [
    ...tools,
    ...withShellFallback(first.join(" && "), [
      ...(isForeseen ? [] : [`grep -q '(constraint) torch' ${PIP_LOG_FILE} || exit 1`]),
      ...(isOffline ? dropTorchConstraint() : separateEnvironmentLines(python, pin)),
      ...tools,
      ...torch,
      ...calls(...unlisted),
    ]),
  ];
}

/** Checks the Python version explicitly, because pip does not know which one the project's own code needs. */
function pythonCheck(python: PythonRequest | undefined): string[] {
  const least = versionBounds(python?.versions ?? "").find(
    ({ sign, version }) => sign !== "<" && sign !== "<=" && compareVersions(version, "3.12") >= 0,
  );
  const numbers = least?.version.split(".").slice(0, 2).join(", ");
  return least ? [`python3 -c 'import sys; sys.exit(sys.version_info < (${numbers}))'`] : [];
}

const dropTorchConstraint = (): string[] => [
  echoToStderr("pip failed while it kept the image's torch. It tries again, and may now replace torch."),
  `: >${TORCH_CONSTRAINTS_FILE}`,
];

function separateEnvironmentLines(python: PythonRequest | undefined, pin: Requirement | undefined): string[] {
  const what = python ? `Python ${python.best} and torch` : "torch";
  const start = [
    echoToStderr(
      `The packages did not install beside the image's. They get an environment with its own ${what}.`,
    ),
    python && !pin ? ALLOW_OLDER_TORCH : `: >${TORCH_CONSTRAINTS_FILE}`,
    "user=",
  ];
  if (python)
    return [
      ...start,
      installPythonCommand(python),
      `export PATH="${CUSTOM_PYTHON_DIR}/bin:$PATH" PYTHONNOUSERSITE=1`,
    ];
  return [
    ...start,
    `python3 -m venv --without-pip ${VENV} && python3 -m pip --python ${VENV} install --quiet pip setuptools`,
    `. ${VENV}/bin/activate`,
  ];
}

/** Returns shell lines that install the project itself, and its dependencies too if `withDependencies` is set. */
async function editableInstallLines(
  { files }: PackageUsage,
  project: PythonProject,
  isOffline: boolean,
  withDependencies: boolean,
): Promise<string[]> {
  const { folder, build, extras, isDynamic, file } = project;
  const pip = isOffline ? `${PIP_INSTALL} --no-index` : PIP_INSTALL;
  const install = `${pip} $user -c ${TORCH_CONSTRAINTS_FILE}`;
  const byList = withDependencies && !isDynamic && project.lines.length > 0;
  const lines = byList
    ? [
        ...project.lines,
        `${install} -r ${DEPENDENCIES_FILE} || ${echoToStderr(`The dependencies of ${file} could not be installed.`)}`,
      ]
    : [];
  if (!project.isPackage) return lines;
  const isWhole = withDependencies && isDynamic;
  const words = [
    `${build.prefix}${isWhole ? install : `${pip} $user --no-deps --ignore-requires-python`}`,
    buildOptions(build.needsImage || isOffline),
    `-e ${quotedRelativePath(folder)}${isWhole && extras.length > 0 ? `'[${extras.join(",")}]'` : ""}`,
  ];
  return [...lines, ...(await withPythonPathFallback(files, folder, words.join(" ")))];
}

/** Makes `uv run` and `poetry run` use the installed packages. Both require a virtual environment. */
function uvAndPoetryLines({ callsOf }: PackageUsage): string[] {
  const [hasUv, hasPoetry] = ["uv", "poetry"].map((program) => callsOf(program).length > 0);
  const tools = [...(hasUv || hasPoetry ? [INSTALL_UV] : []), ...(hasPoetry ? [INSTALL_POETRY] : [])];
  if (![...callsOf("uv"), ...callsOf("poetry")].some((words) => words.includes("run"))) return tools;
  return [
    ...tools,
    `[ -n "$VIRTUAL_ENV" ] || { python3 -m venv --system-site-packages --without-pip ${VENV} && . ${VENV}/bin/activate; }`,
    ...(hasUv
      ? ['export UV_PROJECT_ENVIRONMENT="$VIRTUAL_ENV" UV_PYTHON="$VIRTUAL_ENV/bin/python" UV_NO_SYNC=1']
      : []),
  ];
}

function oldPinWarnings(python: PythonRequest | undefined): TaskWarning[] {
  const [oldest] = python?.old ?? [];
  if (!python?.isRare || oldest === undefined) return [];
  const message = `${oldest.file} asks for ${oldest.name}${oldest.versions}, which is too old for the image's Python. Setup then installs Python ${python.best}, without the image's torch and other packages.`;
  return [{ kind: "python-replaced", message }];
}

function compilerWarnings([first]: readonly Requirement[]): TaskWarning[] {
  if (first === undefined) return [];
  const message = `${first.file} asks for ${first.name}, which compiles on paid time unless the image has it, and needs nvcc for that. The address of a wheel avoids both.`;
  return [{ kind: "needs-compiler", message }];
}
