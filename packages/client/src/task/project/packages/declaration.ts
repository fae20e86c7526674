import { joinPaths } from "../../../base/paths.ts";
import { shellQuoted } from "../../../base/shell-syntax.ts";
import type { TaskWarning } from "../../../model/task-problems.ts";
import type { ProjectFiles } from "../../inputs/project-files.ts";
import { type PackageUrl, packageUrlsIn } from "./addresses.ts";
import { chooseExtras, type PackageUsage } from "./requests.ts";
import { commandInFolder, echoToStderr, PIP_INSTALL, quotedRelativePath } from "./setup-script.ts";
import { parseToml, readText, stringsOf, type Table, tableOf, tablesOf, valueAt } from "./text.ts";
import { normalizePackageName, type Requirement, requirementsIn, versionBounds } from "./versions.ts";

/** The dependencies declared in the metadata of a project or a script. */
export interface DeclaredDependencies {
  readonly file: string;
  /** The Python version constraint, such as `>=3.10`. */
  readonly python: string;
  readonly requirements: readonly Requirement[];
  readonly addresses: readonly PackageUrl[];
  readonly extras: readonly string[];
  /**
   * Shell lines that write the dependencies to `DEPENDENCIES_FILE`. They parse the file inside the pod, so a saved task picks
   * up later edits to it.
   */
  readonly lines: readonly string[];
  /** True if the dependencies are only known after running the build backend. */
  readonly isDynamic?: boolean;
}

/** A folder with pyproject.toml or setup.py. */
export interface PythonProject extends DeclaredDependencies {
  readonly folder: string;
  readonly pyproject: Table;
  /** False if the project only lists dependencies and is not itself installable. */
  readonly isPackage: boolean;
  /** `prefix` sets variables for the build command. `needsImage` is true if setup.py imports packages from the image. */
  readonly build: { readonly prefix: string; readonly needsImage: boolean };
}

export const DEPENDENCIES_FILE = "/tmp/dependencies.txt";

/**
 * Returns pip's options for building a project. Without `--use-pep517`, older pip versions create an installation that
 * depends on the `.egg-info` folder.
 */
export const buildOptions = (needsImage: boolean): string =>
  `--use-pep517${needsImage ? " --no-build-isolation" : ""}`;

/** Matches a PEP 723 inline metadata block. */
const INLINE_METADATA = /^# \/\/\/ script[ \t]*\n((?:#(?: .*)?\n)*?)# \/\/\/[ \t]*$/m;

/** Reads the inline metadata of a script. */
export async function readInlineMetadata(
  files: ProjectFiles,
  file: string,
  warnings: TaskWarning[],
): Promise<DeclaredDependencies | undefined> {
  const block = INLINE_METADATA.exec((await readText(files, file))?.text ?? "")?.[1];
  const table = parseTomlOrWarn(block?.replace(/^# ?/gm, ""), `the metadata of ${file}`, warnings);
  if (table?.dependencies === undefined) return undefined;
  const print = `sed -n '/^[^#]*# \\/\\/\\/ script/,/^# \\/\\/\\/\\s*$/{ /# \\/\\/\\//!s/^# \\?//p }' ${shellQuoted(file)}`;
  return {
    ...parseDependencyLines(stringsOf(table.dependencies), file),
    python: stringsOf(table["requires-python"]).join(),
    extras: [],
    lines: [`${print} | ${printToml("p = t", 'p["dependencies"]')} >${DEPENDENCIES_FILE}`],
  };
}

/** Reads pyproject.toml, setup.py and setup.cfg. Returns undefined if they are absent or only configure tools. */
export async function readPythonProject(
  wishes: PackageUsage,
  folder: string,
  warnings: TaskWarning[],
): Promise<PythonProject | undefined> {
  const [toml, script, config] = await Promise.all(
    ["pyproject.toml", "setup.py", "setup.cfg"].map(
      async (name) => (await readText(wishes.files, joinPaths(folder, name)))?.text,
    ),
  );
  const file = joinPaths(folder, "pyproject.toml");
  const pyproject = parseTomlOrWarn(toml, file, warnings) ?? {};
  const hasScript = isSetupScript(script ?? "");
  const hasConfig = toml !== undefined && /^\[metadata\]/m.test(config ?? "");
  const [project, poetry] = [pyproject.project, valueAt(pyproject, "tool.poetry")];
  if (!project && !poetry && !hasScript && !hasConfig) return undefined;
  const isPackage = ![valueAt(poetry, "package-mode"), valueAt(pyproject, "tool.uv.package")].includes(false);
  // These tools read the version from .git, which is not uploaded.
  const isByGit = /setuptools.scm|hatch.vcs|use_scm_version/.test(`${toml} ${script}`);
  const needsImage = /^\s*(import|from) +(torch|numpy|pkg_resources)\b/m.test(script ?? "");
  const build = {
    prefix: isByGit ? "SETUPTOOLS_SCM_PRETEND_VERSION=0.0.0 " : "",
    needsImage,
  };
  const own = { folder, pyproject, isPackage, build };
  const isStatic = project && !stringsOf(valueAt(project, "dynamic")).includes("dependencies");
  if (valueAt(poetry, "dependencies") && !valueAt(project, "dependencies"))
    return { ...own, ...poetryDependencies(wishes, tableOf(poetry), file, folder) };
  if (isStatic) return { ...own, ...pep621Dependencies(wishes, tableOf(project), file) };
  const source = hasScript ? "setup.py" : hasConfig ? "setup.cfg" : "pyproject.toml";
  const text = `${script ?? ""}\n${config ?? ""}`;
  const extras =
    /["']?\b(train(?:ing)?)["']?\]?\s*[:=]/.exec(text.split("extras_require")[1] ?? "")?.slice(1) ?? [];
  const report = `${build.prefix}${PIP_INSTALL} --quiet --dry-run --no-deps --ignore-requires-python --report - ${buildOptions(needsImage)} -e ${quotedRelativePath(folder)}`;
  const print = `python3 -c 'import json, sys; print(*json.load(sys.stdin)["install"][0]["metadata"].get("requires_dist", []), sep="\\n")'`;
  const enable = extras.map((extra) => ` | sed 's/extra == "${extra}"/os_name == "posix"/'`).join("");
  return {
    ...own,
    ...parseDependencyLines(plainRequirements(script ?? "", config ?? ""), joinPaths(folder, source)),
    python: stringsOf(valueAt(project, "requires-python")).join(),
    extras,
    isDynamic: true,
    lines: [
      `${report} |`,
      `  ${print}${enable} >${DEPENDENCIES_FILE} || ${echoToStderr(`${source} does not tell its dependencies.`)}`,
    ],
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
  warnings.push({ kind: "package-file-invalid", message: `Setup does not use ${name}: ${table}.` });
  return undefined;
}

const parseDependencyLines = (lines: readonly string[], file: string) => ({
  file,
  requirements: lines.flatMap((line) => requirementsIn(line, file)),
  addresses: lines.flatMap((line) => packageUrlsIn(line, file)),
});

const printToml = (before: string, list: string): string =>
  `python3 -c 'import sys, tomllib; t = tomllib.loads(sys.stdin.read()); ${before}; print(*${list}, sep="\\n")'`;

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
  // An extra can include other extras as `project[a,b]`. Expand those here, so pip does not look the project up on the index.
  const name = normalizePackageName(stringsOf(project.name).join());
  const isOwn = (line: string) => namesOf([line])[0] === name;
  const own: string[] = [];
  for (const extra of extras)
    for (const line of optional.get(extra)?.filter(isOwn) ?? []) {
      own.push(/^[\w.-]+/.exec(line)?.[0] ?? "");
      for (const other of /\[(.*)\]/.exec(line)?.[1]?.match(/[\w.-]+/g) ?? [])
        if (optional.has(other)) extras.add(other);
    }
  const lines = [...base, ...[...extras].flatMap((extra) => optional.get(extra) ?? [])];
  const lists = [
    'p.get("dependencies", [])',
    ...[...extras].map((extra) => `p["optional-dependencies"]["${extra}"]`),
  ];
  const filter = [...new Set(own)].map((one) => ` | sed '/^${one} *\\[/d'`).join("");
  return {
    ...parseDependencyLines(lines, file),
    python: stringsOf(project["requires-python"]).join(),
    extras: [...extras],
    lines:
      lines.length === 0
        ? []
        : [
            `${printToml('p = t["project"]', lists.join(" + "))} <${shellQuoted(file)}${filter} >${DEPENDENCIES_FILE}`,
          ],
  };
}

function poetryDependencies(
  wishes: PackageUsage,
  poetry: Table,
  file: string,
  folder: string,
): DeclaredDependencies {
  const { python, ...packages } = tableOf(poetry.dependencies);
  const all = Object.entries(packages).map(([name, value]) => {
    const [table = {}] = tablesOf(value);
    const bounds = versionBounds(stringsOf(table.version ?? value).join());
    const versions = bounds.map(({ sign, version }) => sign + version).join(",");
    const urls = [...stringsOf(table.url), ...stringsOf(table.git).map((url) => `git+${url}`)];
    return { name: normalizePackageName(name), versions, file, urls, isOptional: table.optional === true };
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
  const print = [
    "from poetry.core.factory import Factory",
    `extras = set(${JSON.stringify(extras.map(normalizePackageName))})`,
    'print(*(d.to_pep_508(False) for d in Factory().create_poetry().package.requires if not d.is_optional() or extras & set(d.in_extras)), sep="\\n")',
  ];
  return {
    file,
    python: stringsOf(python).join(),
    requirements: wanted,
    addresses: packageUrlsIn([...indexes, ...wanted.flatMap(({ urls }) => urls)].join(" "), file),
    extras,
    lines: [
      `[ -d /tmp/poetry-core ] || ${PIP_INSTALL} --quiet --target /tmp/poetry-core 'poetry-core>=2,<3'`,
      `${commandInFolder(folder, `PYTHONPATH=/tmp/poetry-core python3 -c '${print.join("; ")}'`)} >${DEPENDENCIES_FILE}`,
      // Keep URLs with credentials out of the task file.
      ...indexes
        .filter((url) => !url.includes("@"))
        .map((url) => `echo ${shellQuoted(`--extra-index-url ${url}`)} >>${DEPENDENCIES_FILE}`),
    ],
  };
}
