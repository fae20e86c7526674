import type { TaskWarning } from "@dekuper/protocol";
import { parse } from "yaml";
import { folderOf } from "../../base/paths.ts";
import { packageUrlsIn } from "./addresses.ts";
import type { PythonProject } from "./declaration.ts";
import { type InstallRecipe, optionFor, projectOptions, unlistedTorchOptions } from "./recipe.ts";
import { optionValuesIn, type PackageUsage } from "./requests.ts";
import { type RequirementList, RequirementReader } from "./requirement-files.ts";
import { readText, stringsOf, type Table, tableOf, tablesOf } from "./text.ts";
import { isTorch, requiredCudaVersion, torchPinOf, withoutLiftedTorch } from "./torch.ts";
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
}

export const CONDA_FILE = /^(environment|conda([-_]env)?)\.ya?ml$/;
/** A line of `conda list --export`. */
const CONDA_EXPORT_LINE = /^[\w.-]+=[^=\s]+=\S+$/gm;

/** Parses a conda environment file or export. Returns undefined if it is invalid or lists no packages. */
export async function readCondaFile(
  { files }: PackageUsage,
  file: string,
  warnings: TaskWarning[],
): Promise<CondaFile | undefined> {
  const text = (await readText(files, file)) ?? "";
  const reader = new RequirementReader(files, folderOf(file));
  const own = { file, pip: reader.list };
  if (file.endsWith(".txt")) {
    const specs = text.match(CONDA_EXPORT_LINE);
    return specs ? { ...own, name: undefined, channels: [], specs, includesRequirements: false } : undefined;
  }
  let table: Table;
  try {
    table = tableOf(parse(text, { schema: "failsafe", uniqueKeys: false, logLevel: "error" }));
  } catch (error) {
    const line = (error as { linePos?: { line: number }[] }).linePos?.[0]?.line;
    warnings.push({
      kind: "packages",
      message: `Setup does not use ${file}: line ${line} is not valid YAML.`,
    });
    return undefined;
  }
  const lines = tablesOf(table.dependencies).flatMap(({ pip }) => stringsOf(pip));
  const specs = stringsOf(table.dependencies).filter(Boolean);
  if (specs.length + lines.length === 0) return undefined;
  for (const line of lines) {
    const skipped = await reader.addLine(line, file);
    if (skipped === undefined) continue;
    const message = `${file} names ${skipped}, which pip cannot get in a pod. Setup skips it.`;
    reader.list.warnings.push({ kind: "packages", message });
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
export function condaRecipe(
  wishes: PackageUsage,
  conda: CondaFile,
  project: PythonProject | undefined,
): InstallRecipe {
  const { callsOf, imports, unpinned } = wishes;
  const { file, pip } = conda;
  const packages = conda.specs.map((spec): Requirement => {
    const [, name = "", versions = ""] = /^(?:.*::)?([\w.-]*)\s*([<>=!~]*[^=\s]*)/.exec(spec) ?? [];
    return { name: normalizePackageName(name), versions: versions.replace(/^(?=\d)/, "="), file };
  });
  const all = [...packages, ...pip.requirements];
  const pinned = withoutLiftedTorch(all, unpinned);
  const pin = pinned.find(isTorch) ?? torchPinOf(pinned);
  const runners = ["conda", "mamba"].filter((program) => callsOf(program).length > 0);
  const typed = optionValuesIn([...runners, "micromamba"].flatMap(callsOf), "-n", "--name");
  const name =
    [...typed, conda.name ?? ""].find((one) => /^\w[\w.-]*$/.test(one) && one !== "base") ?? "project";
  const options = [
    ...optionFor("--conda", [file]),
    ...optionFor("--name", [name]),
    ...optionFor("--tool", runners),
    ...projectOptions(project),
    ...(pin ? ["--own-torch"] : unlistedTorchOptions(imports, all)),
  ];
  const versionOf = (names: RegExp) =>
    /\d+\.\d+/.exec(pinned.find((one) => names.test(one.name))?.versions ?? "")?.[0];
  const isForCpu = pinned.some((one) => /^(cpuonly|pytorch-cpu)$/.test(one.name));
  return {
    names: [`${file} with micromamba`, ...(project?.isPackage ? ["the project"] : [])],
    options,
    requirements: all,
    project,
    references: pip.references,
    sets: ["conda"],
    paths: [file, ...pip.paths],
    addresses: [
      ...packageUrlsIn(conda.channels.join(" "), file),
      ...pip.addresses,
      ...(project?.addresses ?? []),
    ],
    torch: pin && { pin, isCertain: true },
    cuda: isForCpu
      ? "cpu"
      : (versionOf(/^(pytorch-cuda|cudatoolkit|cuda-version)$/) ??
        requiredCudaVersion(
          withoutLiftedTorch(pip.requirements, unpinned),
          pip.addresses.map(({ url }) => url),
        )),
    warnings: pip.warnings,
  };
}
