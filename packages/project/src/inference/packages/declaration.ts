import type { TaskWarning } from "@dekuper/protocol";
import { joinPaths } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";
import { type PackageUrl, packageUrlsIn } from "./addresses.ts";
import { chooseExtras, type PackageUsage } from "./requests.ts";
import { parseToml, readText, scanText, stringsOf, type Table, tableOf, tablesOf, valueAt } from "./text.ts";
import { normalizePackageName, type Requirement, requirementsIn, versionBounds } from "./versions.ts";

/** The dependencies declared in the metadata of a project or a script. */
export interface DeclaredDependencies {
  readonly file: string;
  /** The Python version constraint, such as `>=3.10`. */
  readonly python: string;
  readonly requirements: readonly Requirement[];
  readonly addresses: readonly PackageUrl[];
  readonly extras: readonly string[];
  /** True if the dependencies are only known after running the build backend. */
  readonly isDynamic?: boolean;
}

/** A folder with pyproject.toml or setup.py. */
export interface PythonProject extends DeclaredDependencies {
  readonly folder: string;
  readonly pyproject: Table;
  /** False if the project only lists dependencies and is not itself installable. */
  readonly isPackage: boolean;
}

/** Matches a PEP 723 inline metadata block. */
const INLINE_METADATA = /^# \/\/\/ script[ \t]*\n((?:#(?: .*)?\n)*?)# \/\/\/[ \t]*$/m;

/** Reads the inline metadata of a script. */
export async function readInlineMetadata(
  files: ProjectFiles,
  file: string,
  warnings: TaskWarning[],
): Promise<DeclaredDependencies | undefined> {
  const block = INLINE_METADATA.exec((await scanText(files, file)) ?? "")?.[1];
  const table = parseTomlOrWarn(block?.replace(/^# ?/gm, ""), `the metadata of ${file}`, warnings);
  if (table?.dependencies === undefined) return undefined;
  return {
    ...parseDependencyLines(stringsOf(table.dependencies), file),
    python: stringsOf(table["requires-python"]).join(),
    extras: [],
  };
}

/** Reads pyproject.toml, setup.py and setup.cfg. Returns undefined if they are absent or only configure tools. */
export async function readPythonProject(
  wishes: PackageUsage,
  folder: string,
  warnings: TaskWarning[],
): Promise<PythonProject | undefined> {
  const file = joinPaths(folder, "pyproject.toml");
  const [toml, script, config] = await Promise.all([
    readText(wishes.files, file),
    ...["setup.py", "setup.cfg"].map((name) => scanText(wishes.files, joinPaths(folder, name))),
  ]);
  const pyproject = parseTomlOrWarn(toml, file, warnings) ?? {};
  const hasScript = isSetupScript(script ?? "");
  const hasConfig = toml !== undefined && /^\[metadata\]/m.test(config ?? "");
  const [project, poetry] = [pyproject.project, valueAt(pyproject, "tool.poetry")];
  if (!project && !poetry && !hasScript && !hasConfig) return undefined;
  const isPackage = ![valueAt(poetry, "package-mode"), valueAt(pyproject, "tool.uv.package")].includes(false);
  const own = { folder, pyproject, isPackage };
  const dynamic = stringsOf(valueAt(project, "dynamic"));
  const needsComputedExtras = wishes.extras.length > 0 && dynamic.includes("optional-dependencies");
  const isStatic = project && !dynamic.includes("dependencies") && !needsComputedExtras;
  if (valueAt(poetry, "dependencies") && !valueAt(project, "dependencies"))
    return { ...own, ...poetryDependencies(wishes, tableOf(poetry), file) };
  if (isStatic) return { ...own, ...pep621Dependencies(wishes, tableOf(project), file) };
  const source = hasScript ? "setup.py" : hasConfig ? "setup.cfg" : "pyproject.toml";
  const text = `${script ?? ""}\n${config ?? ""}`;
  const extras =
    /["']?\b(train(?:ing)?)["']?\]?\s*[:=]/.exec(text.split("extras_require")[1] ?? "")?.slice(1) ?? [];
  return {
    ...own,
    ...parseDependencyLines(plainRequirements(script ?? "", config ?? ""), joinPaths(folder, source)),
    python: stringsOf(valueAt(project, "requires-python")).join(),
    extras: [...extras, ...wishes.extras],
    isDynamic: true,
  };
}

/** Returns the literal `install_requires` of setup.py and setup.cfg. A computed list is only known inside the pod. */
function plainRequirements(script: string, config: string): string[] {
  const list = /install_requires\s*=\s*\[((?:"[^"]*"|'[^']*'|[^\]"'])*)\]/.exec(
    script.replace(/\s#.*/g, ""),
  )?.[1];
  const section = /^install_requires *=(.*(?:\n[ \t].*)*)/m.exec(config)?.[1];
  return [
    ...(list?.match(/"[^"]*"|'[^']*'/g)?.map((one) => one.slice(1, -1)) ?? []),
    ...(section?.split("\n") ?? []),
  ];
}

export const isSetupScript = (text: string): boolean =>
  /\b(setuptools|distutils|skbuild)\b/.test(text) && /\bsetup\s*\(/.test(text);

export function parseTomlOrWarn(
  text: string | undefined,
  name: string,
  warnings: TaskWarning[],
): Table | undefined {
  const table = text === undefined ? undefined : parseToml(text);
  if (typeof table !== "string") return table;
  warnings.push({ kind: "packages", message: `Setup does not use ${name}: ${table}.` });
  return undefined;
}

const parseDependencyLines = (lines: readonly string[], file: string) => ({
  file,
  requirements: lines.flatMap((line) => requirementsIn(line, file)),
  addresses: lines.flatMap((line) => packageUrlsIn(line, file)),
});

function pep621Dependencies(wishes: PackageUsage, project: Table, file: string): DeclaredDependencies {
  const optional = new Map(
    Object.entries(tableOf(project["optional-dependencies"])).map(([name, lines]) => [
      name,
      stringsOf(lines),
    ]),
  );
  const namesOf = (lines: readonly string[]) =>
    parseDependencyLines(lines, file).requirements.map(({ name }) => name);
  const base = stringsOf(project.dependencies);
  const byNames = new Map([...optional].map(([name, lines]) => [name, namesOf(lines)]));
  const extras = new Set(chooseExtras(wishes, byNames, namesOf(base)));
  // An extra can include other extras as `project[a,b]`.
  const name = normalizePackageName(stringsOf(project.name).join());
  const isOwn = (line: string) => namesOf([line])[0] === name;
  for (const extra of extras)
    for (const line of optional.get(extra)?.filter(isOwn) ?? []) {
      for (const other of /\[(.*)\]/.exec(line)?.[1]?.match(/[\w.-]+/g) ?? [])
        if (optional.has(other)) extras.add(other);
    }
  const lines = [...base, ...[...extras].flatMap((extra) => optional.get(extra) ?? [])];
  return {
    ...parseDependencyLines(lines, file),
    python: stringsOf(project["requires-python"]).join(),
    extras: [...extras],
  };
}

function poetryDependencies(wishes: PackageUsage, poetry: Table, file: string): DeclaredDependencies {
  const { python, ...packages } = tableOf(poetry.dependencies);
  const all = Object.entries(packages).map(([name, value]) => {
    const [table = {}] = tablesOf(value);
    const bounds = versionBounds(stringsOf(table.version ?? value).join());
    const versions = bounds.map(({ sign, version }) => sign + version).join(",");
    const urls = [...stringsOf(table.url), ...stringsOf(table.git).map((url) => `git+${url}`)];
    return {
      name: normalizePackageName(name),
      versions,
      extras: stringsOf(table.extras).join(),
      file,
      urls,
      isOptional: table.optional === true,
    };
  });
  const optional = new Map(
    Object.entries(tableOf(poetry.extras)).map(([name, names]) => [
      name,
      stringsOf(names).map(normalizePackageName),
    ]),
  );
  const extras = chooseExtras(
    wishes,
    optional,
    all.flatMap(({ name, isOptional }) => (isOptional ? [] : name)),
  );
  const wanted = all.filter(
    ({ name, isOptional }) => !isOptional || extras.some((extra) => optional.get(extra)?.includes(name)),
  );
  const indexes = tablesOf(poetry.source).flatMap(({ url }) => stringsOf(url));
  return {
    file,
    python: stringsOf(python).join(),
    requirements: wanted,
    addresses: packageUrlsIn([...indexes, ...wanted.flatMap(({ urls }) => urls)].join(" "), file),
    extras,
  };
}
