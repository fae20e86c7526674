import type { ProjectFiles } from "../../base/project-files.ts";
import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import { isShellSource } from "../../command/script-search.ts";
import { distributionOf } from "./import-names.ts";
import { normalizePackageName } from "./versions.ts";

/** The packages and tools that a command and its code appear to use. */
export interface PackageUsage {
  readonly files: ProjectFiles;
  readonly gpus: number;
  /** The modules that the code seems to need. */
  readonly modules: readonly string[];
  /** The packages that the code seems to import. */
  readonly imports: ReadonlySet<string>;
  /** The extras that the user has asked for. */
  readonly extras: readonly string[];
  /** The packages whose pins the user has lifted, by naming them without a version. */
  readonly unpinned: readonly string[];
  /** True with `--image-torch`, which also counts torch as unpinned. */
  readonly keepsImageTorch: boolean;
  /** Tells whether the code imports a module anywhere, or the command runs it. */
  mayImport(module: string): boolean;
  /** Returns the arguments of each call of a program. */
  callsOf(program: string): readonly (readonly string[])[];
}

/** Matches top-level imports only, since an indented one may be optional. In a notebook, each line begins with a quote. */
const IMPORT = /^(?:[ \t]*")?(?:from +(\w+)[\w.]* +import\b|import +([\w., ]+))/gm;
const OPTIONAL_IMPORT_BLOCK =
  /^([ \t]*)(?:try|except\b.*|if (?:typing\.)?TYPE_CHECKING):.*(?:\n\1[ \t].*|\n\r?(?=\n))*/gm;
/** Wrappers that run another program given in their arguments. */
const WRAPPER_PROGRAMS = /^(env|exec|nohup|srun|time|uv|poetry|conda|mamba|micromamba)$/;

const importsIn = (text: string): string[] =>
  [...text.replace(/""".*?"""/gs, "").matchAll(IMPORT)].flatMap(
    ([, from, plain = ""]) => from ?? plain.match(/(?<=^|, *)\w+/g) ?? [],
  );

export function detectPackageUsage(
  {
    files,
    gpus,
    command,
    extras = [],
    unpinned = [],
    keepsImageTorch = false,
  }: Pick<PackageUsage, "files" | "gpus"> &
    Partial<Pick<PackageUsage, "extras" | "unpinned" | "keepsImageTorch">> & { command: string },
  sources: readonly { readonly path: string; readonly text: string }[],
): PackageUsage {
  const scripts = [command, ...sources.filter(isShellSource).map(({ text }) => text)];
  const calls = scripts.flatMap((script) =>
    parseShell(script).commands.map((one) => argumentsOf(one).map(({ text }) => text)),
  );
  const callsOf = (program: string) =>
    calls.flatMap((words) => {
      const at = words.indexOf(program);
      return at === 0 || (at > 0 && WRAPPER_PROGRAMS.test(words[0] ?? "")) ? [words.slice(at + 1)] : [];
    });
  const main = sources.find(({ path }) => !isShellSource({ path }))?.text ?? "";
  // Any branch of the main script may run, so its indented imports of well-known packages count too.
  const inBranches = importsIn(main.replace(OPTIONAL_IMPORT_BLOCK, "").replace(/^[ \t]+/gm, ""));
  const modules = [
    ...sources.flatMap(({ text }) => importsIn(text)),
    ...inBranches.filter((name) => distributionOf(name) !== undefined),
  ];
  const imports = new Set(
    modules.flatMap((name) => [
      distributionOf(name) ?? normalizePackageName(name),
      ...(name === "cv2" ? ["opencv-python"] : []),
    ]),
  );
  if (callsOf("torchrun").length > 0) imports.add("torch");
  const anywhere = new Set([
    ...sources.flatMap(({ text }) => importsIn(text.replace(/^[ \t]+/gm, ""))),
    ...optionValuesIn(calls, "-m").map((name) => name.replace(/\..*/, "")),
  ]);
  const mayImport = (module: string) => anywhere.has(module);
  return {
    files,
    gpus,
    extras,
    unpinned,
    keepsImageTorch,
    mayImport,
    modules: [...new Set(modules)].sort(),
    imports,
    callsOf,
  };
}

/** Returns the values of an option, such as `--extra a --extra=b`. */
export const optionValuesIn = (calls: readonly (readonly string[])[], ...options: string[]): string[] =>
  calls.flatMap((words) =>
    words.flatMap((word, at) => {
      const [name = "", value = words[at + 1]] = word.split("=");
      return options.includes(name) && value !== undefined && /^[\w.-]+$/.test(value) ? value : [];
    }),
  );

/**
 * Chooses which of a project's extras to install. `extras` maps each extra to its packages. Extras named in the command
 * win. Otherwise it picks the training extra, plus the smallest extra that provides each imported package missing from
 * `base`. torch is ignored, because the image provides it.
 */
export function chooseExtras(
  { imports, callsOf, extras: requested }: PackageUsage,
  extras: ReadonlyMap<string, readonly string[]>,
  base: readonly string[],
): string[] {
  const calls = [...callsOf("uv"), ...callsOf("poetry")];
  const names = [...extras.keys()].filter((name) => /^[\w.-]+$/.test(name));
  if (calls.some((words) => words.includes("--all-extras"))) return names;
  const typed = optionValuesIn(calls, "--extra", "--extras", "-E").map(normalizePackageName);
  const asked = names.filter((name) =>
    [...typed, ...requested.map(normalizePackageName)].includes(normalizePackageName(name)),
  );
  if (typed.length > 0) return asked;
  const packagesOf = (name: string) => extras.get(name) ?? [];
  const chosen = names.filter((name) => /^train(ing)?$/.test(name) || asked.includes(name));
  const smallestFirst = names.toSorted((a, b) => packagesOf(a).length - packagesOf(b).length);
  for (const wanted of imports) {
    if (/^torch(vision|audio)?$/.test(wanted) || [...base, ...chosen.flatMap(packagesOf)].includes(wanted))
      continue;
    chosen.push(...smallestFirst.filter((name) => packagesOf(name).includes(wanted)).slice(0, 1));
  }
  return chosen;
}
