/**
 * Plans the `setup` that installs a project's Python dependencies. choice.ts picks a recipe for pip, uv, Poetry or conda. This
 * module turns it into a call of `dekuper-install`, which does the work in the pod, and reports the hosts and files that it needs.
 */

import type { TaskWarning } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import type { ProjectFiles } from "../../base/project-files.ts";
import { ACTIVATE, INSTALLER } from "../../command/installer.ts";
import { allowlistForPackages, isGit, loginWarnings, packageUrlsIn, sshHostsOf } from "./addresses.ts";
import { requiredCapability } from "./capability.ts";
import { chooseRecipe } from "./choice.ts";
import { cpuOnlyFindings } from "./cpu-only.ts";
import { planLocalPackages } from "./local-packages.ts";
import { parseLocalRequirement } from "./local-paths.ts";
import { isBuiltWithTorch } from "./pip-recipe.ts";
import { flagIf, type InstallRecipe, optionFor } from "./recipe.ts";
import { type PackageRequests, requestedRequirements, requireExtras } from "./requested-packages.ts";
import { detectPackageUsage, type PackageUsage } from "./requests.ts";
import { scanText } from "./text.ts";
import { requiredCudaVersion, torchPinOf, torchWarnings } from "./torch.ts";
import { unlistedImports } from "./unlisted-imports.ts";
import { requirementsIn } from "./versions.ts";

/** Ends the summary of a setup with `--image-torch`. */
export const ON_IMAGE_TORCH = ", on the image's torch";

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
  readonly requested?: PackageRequests | undefined;
  /** The folder that the paths in `requested` are relative to. Default: the root. */
  readonly folder?: string | undefined;
  readonly gpus: number;
  /** The hosts of the user's package index. Undefined if they are not known, as in a browser. */
  readonly indexHosts?: (() => Promise<readonly string[] | undefined>) | undefined;
}

/** How a new task installs a project's packages. */
export interface Installation {
  /** The setup script, which must run from the project's root. */
  readonly setup?: string | undefined;
  /** The options of the installer in `setup`. */
  readonly options?: readonly string[];
  /** The hosts that `setup` needs. */
  readonly network: readonly string[];
  /** The files and folders that `setup` reads. They must be uploaded even if git-ignored, as lock files often are, or outside the project. */
  readonly paths?: readonly string[] | undefined;
  /** The CUDA version that the installed torch needs. */
  readonly cuda?: string | undefined;
  /** The compute capabilities that the installed packages run on. */
  readonly capability?: string | undefined;
  readonly warnings: readonly TaskWarning[];
}

/** Plans the installation of a project's dependencies. `setup` runs in any POSIX shell, and begins with a summary comment. */
export async function planInstallation(
  search: InstallationOptions,
  recipeFor?: (usage: PackageUsage) => Promise<InstallRecipe>,
): Promise<Installation> {
  const { files, script, extra, gpus } = search;
  const own = script === undefined ? undefined : await scanText(files, script);
  const added = await requestedRequirements(files, search.folder ?? "", search.requested?.with ?? []);
  // `--with '.[a]'` is how pip names an extra of the project.
  const ownExtras = added.flatMap((line) => /^\.\/\[(.*)\]$/.exec(line)?.[1] ?? []);
  const extras = [...(search.requested?.extra ?? []), ...ownExtras].flatMap((names) => names.split(/, */));
  const keepsImageTorch = search.requested?.imageTorch === true;
  const bare = added
    .filter((line) => /^\w[\w.-]*(\[.*\])?$/.test(line))
    .flatMap((line) => requirementsIn(line, ""));
  const unpinned = [...bare.map(({ name }) => name), ...(keepsImageTorch ? ["torch"] : [])];
  const wishes = detectPackageUsage(
    { ...search, extras, unpinned, keepsImageTorch },
    search.sources ?? (own ? [{ path: script ?? "", text: own }] : []),
  );
  const warnings: TaskWarning[] = [];
  const chosen = await (recipeFor?.(wishes) ?? chooseRecipe(wishes, search, warnings));
  requireExtras(chosen.project, extras);
  if (chosen.isIsolated && added.length > 0)
    throw new DekuperError("USAGE", `--with: uv gives ${script} an environment of its own.`, {
      hint: "Pass it to uv instead, as in: uv run --with PACKAGE",
    });
  if (keepsImageTorch) requireLiftableTorch(chosen, wishes, added);
  const modules = new Set(search.sources?.flatMap(({ path }) => path.replace(/\.py$/, "").split("/")));
  const local = await planLocalPackages(wishes, chosen, added, modules);
  const recipe = withPublishedPackages(
    chosen,
    added.filter((line) => !parseLocalRequirement(line)),
  );
  const { torch, cuda } = recipe;
  const addresses = [...recipe.addresses, ...local.addresses];
  const launcher = wishes.callsOf("accelerate").length > 0 && !recipe.isOffline ? ["accelerate"] : [];
  const unlisted = await unlistedImports(wishes, recipe, new Set([...modules, ...local.modules]));
  const tools = ["uv", "poetry"].filter((program) => wishes.callsOf(program).length > 0);
  const needsGit = addresses.some(isGit);
  const options = [
    ...recipe.options,
    ...local.options,
    ...unlisted.options,
    ...optionFor("--imports", launcher),
    ...optionFor("--package", extra),
    ...optionFor("--tool", [...tools, ...(needsGit ? ["git"] : [])]),
    ...optionFor("--https", sshHostsOf(addresses)),
  ];
  if (options.length === 0) return { network: [], warnings };
  options.push(...flagIf("--image-torch", keepsImageTorch));
  const names = [
    ...new Set([
      ...recipe.names,
      ...extras.map((name) => `its extra ${name}`),
      ...local.names,
      ...unlisted.names,
      ...extra,
    ]),
  ];
  const title = new Intl.ListFormat("en-GB")
    .format(names.length > 0 ? names : [...tools, ...launcher])
    .replace(/\s/g, " ");
  const hosts =
    recipe.isOffline && extra.length + tools.length + added.length === 0 ? [] : await search.indexHosts?.();
  const sets = [...(recipe.sets ?? []), ...(needsGit ? ["conda"] : [])];
  return {
    setup: [
      `# Installs ${title}${keepsImageTorch ? ON_IMAGE_TORCH : ""}`,
      [INSTALLER, ...new Set(options)].join(" "),
      ACTIVATE,
      "",
    ].join("\n"),
    options: [...new Set(options)],
    network: allowlistForPackages(hosts && [...hosts, ...sets], addresses, recipe.isLocked === true),
    paths: [...new Set([...recipe.paths, ...local.paths])].filter((path) => path !== ""),
    cuda: gpus > 0 && cuda !== "cpu" ? cuda : undefined,
    capability: gpus > 0 ? requiredCapability(recipe) : undefined,
    warnings: [
      ...warnings,
      ...recipe.warnings,
      ...local.warnings,
      ...(torch ? torchWarnings(torch.pin, torch.isCertain, !recipe.isIsolated) : []),
      ...(gpus > 0 ? cpuOnlyFindings(recipe, wishes.imports, search.sources?.[0]?.text ?? own) : []),
      ...loginWarnings(addresses),
    ],
  };
}

/** Throws `USAGE` if something other than the installer would bring a torch of its own. */
function requireLiftableTorch(
  { isIsolated }: InstallRecipe,
  { callsOf }: PackageUsage,
  added: readonly string[],
): void {
  const pin = added
    .flatMap((line) => requirementsIn(line, ""))
    .find(({ name, versions }) => /^torch(vision|audio)?$/.test(name) && versions !== "");
  if (pin !== undefined)
    throw new DekuperError(
      "USAGE",
      `--image-torch and --with ${pin.name}${pin.versions} exclude each other.`,
    );
  if (isIsolated)
    throw new DekuperError("USAGE", "--image-torch: uv gives the script an environment of its own.", {
      hint: "Start the script with python instead.",
    });
  const installsProject = ([verb, ...rest]: readonly string[]): boolean =>
    verb === "sync" || (verb === "install" && rest.some((word) => /^(-r|--requirement|\.(\[|$))/.test(word)));
  const tool =
    ["uv", "pip", "pip3"].find((name) => callsOf(name).some(installsProject)) ??
    (callsOf("poetry").some(([verb]) => verb === "install" || verb === "sync") ? "poetry" : undefined);
  if (tool !== undefined)
    throw new DekuperError(
      "USAGE",
      `--image-torch: the command itself installs the project's pins with ${tool}.`,
      {
        hint: "Leave that step out. The packages are installed before the command starts.",
      },
    );
}

/** Adds the requirements of `--with`, which win over the project's pins. */
function withPublishedPackages(recipe: InstallRecipe, lines: readonly string[]): InstallRecipe {
  const requirements = lines.flatMap((line) => requirementsIn(line, "--with"));
  const addresses = [...recipe.addresses, ...lines.flatMap((line) => packageUrlsIn(line, "--with"))];
  const pin = torchPinOf(requirements);
  const isCertain = pin !== undefined && recipe.isSynced === true;
  return {
    ...recipe,
    names: [...recipe.names, ...lines],
    options: [...recipe.options, ...optionFor("--with", lines), ...flagIf("--own-torch", isCertain)],
    requirements: [...requirements, ...recipe.requirements],
    addresses,
    sets: [...(recipe.sets ?? []), ...(requirements.some(isBuiltWithTorch) ? ["github"] : [])],
    ...(pin && {
      torch: { pin, isCertain },
      cuda: requiredCudaVersion(
        requirements,
        addresses.map(({ url }) => url),
      ),
    }),
  };
}
