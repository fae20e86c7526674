import { parse } from "yaml";
import { folderOf } from "../../../base/paths.ts";
import { shellQuoted } from "../../../base/shell-syntax.ts";
import type { TaskWarning } from "../../../model/task-problems.ts";
import { packageUrlsIn } from "./addresses.ts";
import { buildOptions, type PythonProject } from "./declaration.ts";
import { optionValuesIn, type PackageUsage } from "./requests.ts";
import { type RequirementList, RequirementReader } from "./requirement-files.ts";
import {
  ALLOW_OLDER_TORCH,
  buildCleanupLines,
  echoToStderr,
  type InstallRecipe,
  installTorchIfMissing,
  PIP_INSTALL,
  quotedRelativePath,
  TORCH_CONSTRAINTS_FILE,
  unlistedTorch,
  withPythonPathFallback,
  wrapperScriptLines,
} from "./setup-script.ts";
import { readText, stringsOf, type Table, tableOf, tablesOf } from "./text.ts";
import { isTorch, requiredCudaVersion, torchPinOf } from "./torch.ts";
import { normalizePackageName, type Requirement } from "./versions.ts";

/** A parsed conda environment file. */
export interface CondaFile {
  readonly file: string;
  readonly name: string | undefined;
  readonly channels: readonly string[];
  /** Conda package specs, such as `numpy=1.26`. */
  readonly specs: readonly string[];
  readonly pip: RequirementList;
  /** True if the environment includes a requirements file, and therefore supersedes it. */
  readonly includesRequirements: boolean;
  /** True for the output of `conda list --export`. */
  readonly isExport: boolean;
  readonly encoding: string;
}

export const CONDA_FILE = /^(environment|conda([-_]env)?)\.ya?ml$/;
/** A line of `conda list --export`. */
const CONDA_EXPORT_LINE = /^[\w.-]+=[^=\s]+=\S+$/gm;
/** Packages that exist only on macOS or Windows. */
const NON_LINUX_PACKAGES =
  /^(vc|vc14-runtime|vs2015-runtime|ucrt|pywin32|wincertstore|win-inet-pton|m2w64-.*|appnope|libcxx)$/;
const CONDA_ROOT = "/tmp/conda";

/** Parses a conda environment file or export. Returns undefined if it is invalid or lists no packages. */
export async function readCondaFile(
  { files }: PackageUsage,
  file: string,
  warnings: TaskWarning[],
): Promise<CondaFile | undefined> {
  const { text = "", encoding = "" } = (await readText(files, file)) ?? {};
  const reader = new RequirementReader(files, folderOf(file));
  const own = { file, encoding, pip: reader.list, isExport: file.endsWith(".txt") };
  if (own.isExport) {
    const specs = text.match(CONDA_EXPORT_LINE);
    return specs ? { ...own, name: undefined, channels: [], specs, includesRequirements: false } : undefined;
  }
  let table: Table;
  try {
    table = tableOf(parse(text, { schema: "failsafe", uniqueKeys: false, logLevel: "error" }));
  } catch (error) {
    const line = (error as { linePos?: { line: number }[] }).linePos?.[0]?.line;
    warnings.push({
      kind: "package-file-invalid",
      message: `Setup does not use ${file}: line ${line} is not valid YAML.`,
    });
    return undefined;
  }
  const lines = tablesOf(table.dependencies).flatMap(({ pip }) => stringsOf(pip));
  const specs = stringsOf(table.dependencies).filter(Boolean);
  if (specs.length + lines.length === 0) return undefined;
  for (const line of lines) {
    const { skipped } = (await reader.addLine(line.replace(/^-r file:/, "-r "), file)) ?? {};
    if (skipped === undefined) continue;
    const message = `${file} names ${skipped}, which pip cannot get in a pod. Remove it, or setup fails.`;
    reader.list.warnings.push({ kind: "package-unavailable", message });
  }
  const includesRequirements = lines.some((line) => /^(-r|--requirement)/.test(line));
  return {
    ...own,
    name: stringsOf(table.name)[0],
    channels: stringsOf(table.channels),
    specs,
    includesRequirements,
  };
}

/**
 * Creates the environment with micromamba. The image's packages remain importable if the environment has the same Python
 * version and does not install its own torch.
 */
export async function condaRecipe(
  wishes: PackageUsage,
  conda: CondaFile,
  project: PythonProject | undefined,
): Promise<InstallRecipe> {
  const { files, callsOf, imports } = wishes;
  const { file, pip } = conda;
  const packages = conda.specs.map((spec): Requirement => {
    const [, name = "", versions = ""] = /^(?:.*::)?([\w.-]*)\s*([<>=!~]*[^=\s]*)/.exec(spec) ?? [];
    return { name: normalizePackageName(name), versions: versions.replace(/^(?=\d)/, "="), file };
  });
  const all = [...packages, ...pip.requirements];
  const pin = all.find(isTorch) ?? torchPinOf(all);
  const runners = ["conda", "mamba"].filter((program) => callsOf(program).length > 0);
  const typed = optionValuesIn([...runners, "micromamba"].flatMap(callsOf), "-n", "--name");
  const name =
    [...typed, conda.name ?? ""].find((one) => /^\w[\w.-]*$/.test(one) && one !== "base") ?? "project";
  const foreign = packages.filter((one) => NON_LINUX_PACKAGES.test(one.name));
  const isForeign = foreign.length > 0 && conda.specs.some((spec) => /^[^=]+=[^=]+=/.test(spec));
  const own = project?.isPackage && !pip.locals.includes(project.folder) ? project : undefined;
  const lines = [
    "command -v micromamba >/dev/null || conda_install /tmp/micromamba 'micromamba 2.*'",
    ...runners.map(
      (program) => `command -v ${program} >/dev/null || conda_install /tmp/${program}-tool ${program}`,
    ),
    `export PATH="$PATH:${["micromamba", ...runners.map((program) => `${program}-tool`)].map((tool) => `/tmp/${tool}/bin`).join(":")}"`,
    `export MAMBA_ROOT_PREFIX=${CONDA_ROOT} CONDA_ENVS_PATH=${CONDA_ROOT}/envs PYTHONNOUSERSITE=1`,
    ...(pin
      ? [
          echoToStderr(`${file} has its own torch, so the image's packages are not used.`),
          `: >${TORCH_CONSTRAINTS_FILE}`,
        ]
      : [
          `image=$(python3 -I -c 'import sys; print(*sys.path, sep="\\n")')`,
          `site=$(python3 -c 'import sys; print("lib/python%d.%d/site-packages" % sys.version_info[:2])')`,
          ALLOW_OLDER_TORCH,
        ]),
    ...createEnvironmentLines(conda, name, isForeign ? foreign : undefined),
    `activation=$(micromamba run --name ${name} sh -c 'export -p')`,
    'eval "$activation"',
    "user=",
    ...(conda.isExport
      ? [
          `sed -n 's/=\\(.*\\)=pypi_0/==\\1/p' /tmp/export.txt >/tmp/pip.txt && ${PIP_INSTALL} -r /tmp/pip.txt`,
        ]
      : []),
    ...(pin
      ? []
      : [
          `[ ! -d "$CONDA_PREFIX/$site" ] || echo "$image" >"$CONDA_PREFIX/$site/image.pth"`,
          ...installTorchIfMissing(unlistedTorch(imports, all)),
          ...wrapperScriptLines("$CONDA_PREFIX"),
        ]),
    ...(own
      ? await withPythonPathFallback(
          files,
          own.folder,
          `${own.build.prefix}${PIP_INSTALL} -c ${TORCH_CONSTRAINTS_FILE} ${buildOptions(own.build.needsImage)} -e ${quotedRelativePath(own.folder)}`,
        )
      : []),
    ...(await buildCleanupLines(files, own?.folder, pip.locals)),
  ];
  const versionOf = (names: RegExp) =>
    /\d+\.\d+/.exec(packages.find((one) => names.test(one.name))?.versions ?? "")?.[0];
  const isForCpu = packages.some((one) => /^(cpuonly|pytorch-cpu)$/.test(one.name));
  const message = `${file} was exported on a Mac or on Windows. Setup takes its versions without their builds, and fails at a package that Linux lacks.`;
  return {
    names: [`${file} with micromamba`, ...(project?.isPackage ? ["the project"] : [])],
    lines,
    paths: [file, ...pip.paths],
    addresses: [...packageUrlsIn(conda.channels.join(" "), file), ...pip.addresses],
    torch: pin && { pin, isCertain: true },
    cuda: isForCpu
      ? "cpu"
      : (versionOf(/^(pytorch-cuda|cudatoolkit|cuda-version)$/) ??
        requiredCudaVersion(
          pip.requirements,
          pip.addresses.map(({ url }) => url),
        )),
    warnings: [...pip.warnings, ...(isForeign ? [{ kind: "other-system", message }] : [])],
  };
}

/** Returns the shell lines that create the environment. `foreign` lists packages to drop from a macOS or Windows export. */
function createEnvironmentLines(
  { file, encoding, isExport }: CondaFile,
  name: string,
  foreign: readonly Requirement[] | undefined,
): string[] {
  const create = (path: string, ...more: string[]) =>
    [
      `PIP_CONSTRAINT=${TORCH_CONSTRAINTS_FILE} PIP_SRC=/tmp/src micromamba create --yes --name ${name} --file ${path}`,
      ...more,
      "pip",
    ].join(" ");
  if (!isExport && foreign === undefined && encoding === "UTF-8") return [create(shellQuoted(file))];
  const names = foreign?.map((one) => one.name.replaceAll("-", "[-_]")).join("|");
  const edits = [
    "s/\\xef\\xbb\\xbf|\\r//g",
    ...(foreign ? [`/^[- ]*(${names})=/d`, "/=pypi_0/!s/^([- ]*[^= ]+=[^= ]+)=[^= ]+$/\\1/"] : []),
  ];
  const print = `iconv -f ${encoding} -t UTF-8 ${shellQuoted(file)} | LC_ALL=C sed -E '${edits.join("; ")}'`;
  if (isExport) {
    const channels =
      "--channel pytorch --channel nvidia --channel defaults --channel conda-forge --channel-priority flexible";
    return [
      `${print} >/tmp/export.txt`,
      "sed '/=pypi_0/d' /tmp/export.txt >/tmp/conda.txt",
      create("/tmp/conda.txt", channels),
    ];
  }
  // Keep the copy next to the original, because paths in the file are relative to its folder.
  const copy = shellQuoted(`${file}.linux.yml`);
  return [`${print} >${copy}`, create(copy), `rm ${copy}`];
}
