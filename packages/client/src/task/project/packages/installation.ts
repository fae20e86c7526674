/**
 * Plans the `setup` that installs a project's Python dependencies. choice.ts picks a recipe for pip, uv, Poetry or conda. This
 * module turns it into a call of `dekuper-install`, which does the work in the pod, and reports the hosts and files that it needs.
 */

import type { TaskWarning } from "../../../model/task-problems.ts";
import { ACTIVATE, INSTALLER } from "../../command/installer.ts";
import type { ProjectFiles } from "../../inputs/project-files.ts";
import { allowlistForPackages, isGit, loginWarnings, sshHostsOf } from "./addresses.ts";
import { chooseRecipe } from "./choice.ts";
import { jaxWarnings } from "./jax.ts";
import { optionFor } from "./recipe.ts";
import { detectPackageUsage } from "./requests.ts";
import { readText } from "./text.ts";
import { torchWarnings } from "./torch.ts";
import { unlistedImports } from "./unlisted-imports.ts";

/** The information used to decide which packages a task installs. */
export interface InstallationOptions {
  readonly files: ProjectFiles;
  /** The folders to search for package files, nearest first: from the script's folder and the working folder up to the root. */
  readonly folders: readonly string[];
  /** Path of the Python script that the command starts, which may have inline metadata. */
  readonly script?: string | undefined;
  /** The code that the command runs, searched for imports (to choose extras) and for tools to install. Default: the script. */
  readonly sources?: readonly { readonly path: string; readonly text: string }[] | undefined;
  /** The command, which may need a tool such as `uv` or `poetry`. */
  readonly command: string;
  /** Packages that the command needs in addition to the project's, such as `jupyterlab`. */
  readonly extra: readonly string[];
  readonly gpus: number;
  /** The hosts of the user's package index. Undefined if they are not known, as in a browser. */
  readonly indexHosts?: (() => Promise<readonly string[] | undefined>) | undefined;
}

/** How a new task installs a project's packages. */
export interface Installation {
  /** The setup script, which must run from the project's root. */
  readonly setup?: string | undefined;
  /** The hosts that `setup` needs. */
  readonly network: readonly string[];
  /** The files and folders that `setup` reads. They must be uploaded even if git-ignored, as lock files often are. */
  readonly paths?: readonly string[] | undefined;
  /** The CUDA version that the installed torch needs. */
  readonly cuda?: string | undefined;
  readonly warnings: readonly TaskWarning[];
}

/** Plans the installation of a project's dependencies. `setup` runs in any POSIX shell, and begins with a summary comment. */
export async function planInstallation(search: InstallationOptions): Promise<Installation> {
  const { files, script, extra, gpus } = search;
  const own = script === undefined ? undefined : await readText(files, script);
  const wishes = detectPackageUsage(
    search,
    search.sources ?? (own ? [{ path: script ?? "", text: own.text }] : []),
  );
  const warnings: TaskWarning[] = [];
  const recipe = await chooseRecipe(wishes, search, warnings);
  const { addresses, torch, cuda } = recipe;
  const launcher = wishes.callsOf("accelerate").length > 0 && !recipe.isOffline ? ["accelerate"] : [];
  const modules = new Set(search.sources?.flatMap(({ path }) => path.replace(/\.py$/, "").split("/")));
  const unlisted = await unlistedImports(wishes, recipe, modules);
  const tools = ["uv", "poetry"].filter((program) => wishes.callsOf(program).length > 0);
  const needsGit = addresses.some(isGit);
  const options = [
    ...recipe.options,
    ...unlisted.options,
    ...optionFor("--imports", launcher),
    ...optionFor("--package", extra),
    ...optionFor("--tool", [...tools, ...(needsGit ? ["git"] : [])]),
    ...optionFor("--https", sshHostsOf(addresses)),
  ];
  if (options.length === 0) return { network: [], warnings: [...warnings, ...unlisted.warnings] };
  const names = [...recipe.names, ...unlisted.names, ...extra];
  const title = new Intl.ListFormat("en-GB")
    .format(names.length > 0 ? names : [...tools, ...launcher])
    .replace(/\s/g, " ");
  const hosts = recipe.isOffline && extra.length + tools.length === 0 ? [] : await search.indexHosts?.();
  const sets = [...(recipe.sets ?? []), ...(needsGit ? ["conda"] : [])];
  return {
    setup: [`# Installs ${title}`, [INSTALLER, ...new Set(options)].join(" "), ACTIVATE, ""].join("\n"),
    network: allowlistForPackages(hosts && [...hosts, ...sets], addresses, recipe.isLocked === true),
    paths: [...new Set(recipe.paths)].filter((path) => path !== ""),
    cuda: gpus > 0 && cuda !== "cpu" ? cuda : undefined,
    warnings: [
      ...warnings,
      ...recipe.warnings,
      ...unlisted.warnings,
      ...(torch ? torchWarnings(torch.pin, { cuda, gpus, isCertain: torch.isCertain }) : []),
      ...(gpus > 0 ? jaxWarnings(recipe, wishes.imports) : []),
      ...loginWarnings(addresses),
    ],
  };
}
