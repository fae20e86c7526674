import { shellQuote, type TaskWarning } from "@dekuper/protocol";
import type { PackageUrl } from "./addresses.ts";
import type { PythonProject } from "./declaration.ts";
import type { LocalReference } from "./local-paths.ts";
import type { PythonRequest } from "./python.ts";
import type { Requirement } from "./versions.ts";

/** How `dekuper-install` installs a project's packages with one tool, and what the plan can tell about it. */
export interface InstallRecipe {
  /** Display names for what is installed, such as `requirements.txt` and `the project`. */
  readonly names: readonly string[];
  /** The installer's options, each quoted for the shell together with its value. */
  readonly options: readonly string[];
  /** The project files and folders that the installer reads. */
  readonly paths: readonly string[];
  readonly requirements: readonly Requirement[];
  readonly addresses: readonly PackageUrl[];
  readonly project?: PythonProject | undefined;
  /** The local paths that its files name. */
  readonly references?: readonly LocalReference[];
  /** True if uv or Poetry installs the project, along with its path sources. */
  readonly isSynced?: boolean;
  /** True if the command makes its own environment, which the installer cannot add to. */
  readonly isIsolated?: boolean;
  /** True if `addresses` covers every download, as it does for a lock file. */
  readonly isLocked?: boolean;
  /** True if the installation uses no package index. */
  readonly isOffline?: boolean;
  /** Host sets to allow in addition to the hosts in `addresses`. */
  readonly sets?: readonly string[];
  /** The project's torch requirement. `isCertain` means that it replaces the image's torch, whatever that version is. */
  readonly torch?: { readonly pin: Requirement; readonly isCertain: boolean } | undefined;
  readonly cuda?: string | undefined;
  readonly warnings: readonly TaskWarning[];
}

/** Repeats an option for each value. The empty path is the project's root. */
export const optionFor = (name: string, values: readonly string[]): string[] =>
  values.map((value) => `${name} ${shellQuote(value.replace(/^-/, "./-") || ".")}`);

export const flagIf = (name: string, isSet: boolean): string[] => (isSet ? [name] : []);

export const projectOptions = (project: PythonProject | undefined): string[] =>
  project === undefined
    ? []
    : [
        ...optionFor("--project", [project.folder]),
        ...optionFor("--extra", project.extras),
        ...flagIf("--no-project-install", !project.isPackage),
      ];

export const pythonOptions = (python: PythonRequest | undefined): string[] =>
  python === undefined
    ? []
    : [...optionFor("--python", [python.versions]), ...optionFor("--fallback-python", [python.best])];

/** Names the torch packages that the code imports but the project does not list, since people install them by hand. */
export const unlistedTorchOptions = (
  imports: ReadonlySet<string>,
  listed: readonly Requirement[],
): string[] =>
  optionFor(
    "--imports",
    ["torch", "torchvision", "torchaudio"].filter(
      (name) => imports.has(name) && !listed.some((one) => one.name === name),
    ),
  );
