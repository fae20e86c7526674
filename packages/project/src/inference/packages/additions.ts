/** Adds to a task's setup what the user asks for with `--with`, `--extra`, `--image-torch`, `--apt` and `--setup`. */

import {
  DekuperError,
  MAX_DESTINATIONS,
  msg,
  onCommandLine,
  shellQuote,
  type TaskFile,
} from "@dekuper/protocol";
import { folderAndAncestors, joinPaths, normalizePath } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";
import {
  ACTIVATE,
  APT_INSTALLER,
  INSTALLER,
  installerArgumentsIn,
  withInstallerOptions,
} from "../../command/installer.ts";
import { shebangOf } from "../../command/interpreter.ts";
import { possibleNetworkIn } from "../../command/possible-network.ts";
import { findReachableSources } from "../../command/script-search.ts";
import { readPythonProject } from "./declaration.ts";
import { ON_IMAGE_TORCH, planInstallation } from "./installation.ts";
import { isOutside, uploadedPathOf } from "./local-paths.ts";
import { pipRecipe } from "./pip-recipe.ts";
import { optionFor } from "./recipe.ts";
import type { PackageRequests } from "./requested-packages.ts";

export interface SetupAdditions extends PackageRequests {
  /** Debian or Ubuntu packages. A comma separates several. */
  readonly apt?: readonly string[] | undefined;
  /** Shell lines that run after the packages are installed. */
  readonly setup?: readonly string[] | undefined;
}

/** The folder that a task uploads as its working folder. */
interface TaskProject {
  readonly files: ProjectFiles;
  /** That folder, relative to the task file's. */
  readonly from: string;
  /** The folder in which the user typed the flags, relative to that one. */
  readonly folder: string;
}

/** A name with an optional architecture, version or release. apt would remove a package whose name ends in a hyphen. */
const APT_FILE = /^(bin\/\w[\w.+-]*|lib[\w.+-]+\.so(\.\w+)*)$/;
const APT_PACKAGE = /^[a-z0-9][a-z0-9+.-]*[a-z0-9+](:\w+)?([=/][\w.:~+*-]*[\w*])?$/;

const setupOf = ({ setup = [] }: TaskFile): string => [setup].flat().join("\n").trimEnd();
const joinLines = (...lines: readonly string[]): string => `${lines.filter(Boolean).join("\n")}\n`;

/** Returns the task with these additions and the hosts that they need. Throws `USAGE` if one of them cannot work. */
export async function withSetupAdditions(
  file: TaskFile,
  additions: SetupAdditions,
  project: TaskProject,
): Promise<TaskFile> {
  const given = (["with", "extra", "apt", "setup"] as const).filter((name) => additions[name]?.length);
  if (additions.imageTorch && !file.inferred?.hasRequestedPackages)
    return withSetupAdditions(withImageTorch(file), { ...additions, imageTorch: false }, project);
  if (given.length === 0) return file;
  if (shebangOf(setupOf(file))?.isShell === false || /(^|\n)(exec [^\d<>]|exit\b).*$/.test(setupOf(file)))
    throw new DekuperError(
      "USAGE",
      `--${given[0]}: the task's setup is not a shell script that more lines can follow.`,
      {
        hint: "Install it in `setup` itself.",
      },
    );
  if (file.template === "batch" && file.image === undefined && given[0] !== "setup")
    throw new DekuperError(
      "USAGE",
      `--${given[0]}: the image of the batch template has neither pip nor apt.`,
      {
        hint: msg`Use \`template: pytorch\`, or name another image${onCommandLine(" with --image")}.`,
      },
    );
  const { apt = [], setup = [] } = additions;
  let task = file;
  if ((given.includes("with") || given.includes("extra")) && !file.inferred?.hasRequestedPackages)
    task = await withPythonPackages(task, additions, project);
  if (apt.length > 0)
    task = withSystemPackages(
      task,
      apt.flatMap((names) => names.trim().split(/[\s,]+/)),
    );
  return setup.length > 0 ? withLines(task, setup, project) : task;
}

/** Only the installer can set a pin aside, so this refuses a task that installs its packages in another way. */
function withImageTorch(file: TaskFile): TaskFile {
  const setup = setupOf(file);
  if (installerArgumentsIn(setup) !== undefined)
    return {
      ...file,
      setup: withSummary(joinLines(withInstallerOptions(setup, ["--image-torch"])), ON_IMAGE_TORCH),
    };
  if (!/\b(pip3?|uv|poetry|conda|mamba)\b/.test([setup, file.command ?? []].flat().join("\n"))) return file;
  throw new DekuperError("USAGE", `--image-torch: the task installs its packages without ${INSTALLER}.`, {
    hint: `Let its setup run \`${INSTALLER} -r requirements.txt\`, and then \`${ACTIVATE}\`.`,
  });
}

/** Extends the installer's call in a setup that the user wrote, or adds one that builds on whatever the setup has installed. */
async function withPythonPackages(
  file: TaskFile,
  requested: PackageRequests,
  { files, from, folder }: TaskProject,
): Promise<TaskFile> {
  const setup = setupOf(file);
  const call = installerArgumentsIn(setup);
  const named = call?.find((_, at) => call[at - 1] === "--project");
  const installation = await planInstallation(
    { files, folders: [], command: "", extra: [], gpus: 0, indexHosts: files.indexHosts, requested, folder },
    async (usage) => {
      const project =
        usage.extras.length > 0 ? await readPythonProject(usage, normalizePath(named ?? ""), []) : undefined;
      const recipe = pipRecipe(usage, [], {
        project: project && { ...project, isPackage: project.isDynamic === true },
      });
      return named === undefined ? recipe : { ...recipe, options: optionFor("--extra", usage.extras) };
    },
  );
  const { options = [], paths = [], network, warnings } = installation;
  const places = (file.inputs ?? []).map((input) => input.to ?? normalizePath(input.from));
  const inputs = paths
    .filter((path) => isOutside(path) || !folderAndAncestors(path).some((one) => places.includes(one)))
    .map((path) => ({ from: joinPaths(from, path), to: uploadedPathOf(path) }));
  const extended = call
    ? joinLines(withInstallerOptions(setup, options))
    : joinLines(setup, [INSTALLER, "--on-top", ...options].join(" "), ACTIVATE);
  return {
    ...withHosts(
      file,
      network.filter((host) => host !== "conda" || options.includes("--tool git")),
    ),
    setup: withSummary(extended, `, with ${[requested.with ?? [], requested.extra ?? []].flat().join(", ")}`),
    ...(inputs.length > 0 && { inputs: [...(file.inputs ?? []), ...inputs] }),
    ...(warnings.length > 0 && { flagWarnings: warnings }),
  };
}

/** System packages come first, because builds may need them. Only the image knows its mirrors, so all hosts are opened. */
function withSystemPackages(file: TaskFile, names: readonly string[]): TaskFile {
  const invalid = names.find((name) => !APT_PACKAGE.test(name) && !APT_FILE.test(name));
  if (invalid !== undefined)
    throw new DekuperError(
      "USAGE",
      `--apt: got ${JSON.stringify(invalid)}, expected a package name such as ffmpeg.`,
    );
  const call = [APT_INSTALLER, ...names.map(shellQuote)].join(" ");
  const setup = joinLines(setupOf(file)).replace(/^(\s*#.*\n)*/, (comments) => `${comments}${call}\n`);
  const { isolation = "container" } = file.resources;
  return {
    ...withHosts(file, ["*"]),
    setup: withSummary(setup, `, with ${names.join(", ")} from apt`),
    // Without a user namespace, a task does not run as root.
    resources: { ...file.resources, isolation: isolation === "container" ? "user-namespace" : isolation },
  };
}

async function withLines(
  file: TaskFile,
  lines: readonly string[],
  { files, folder }: TaskProject,
): Promise<TaskFile> {
  if (lines.some((line) => line.trim() === ""))
    throw new DekuperError("USAGE", "--setup: the line is empty.");
  // The lines of an inferred task run where its command does.
  const start = file.inferred && !isOutside(folder) ? folder : "";
  const sources = await findReachableSources(files, lines.join("\n"), start);
  const setup = joinLines(
    setupOf(file),
    start && `cd ${shellQuote(`./${start}`)}`,
    ...lines.map(stoppingOnFailure),
  );
  return {
    ...withHosts(file, possibleNetworkIn([...lines, ...sources.map(({ text }) => text)])),
    setup: withSummary(setup, `, then runs ${lines.join("; ")}`),
  };
}

/** `sh -e` ignores a failure on the left of `&&`, unless nothing follows the line. */
const stoppingOnFailure = (line: string, at: number, lines: readonly string[]): string =>
  line.includes("&&") && at < lines.length - 1 ? `${line}\n(exit $?)` : line;

/** A plan shows only the opening comment of a setup that has one, so that must name the additions too. */
const withSummary = (setup: string, more: string): string =>
  setup.replace(/^# *\w.*/, (comment) => comment + more.replace(/[\s\p{Cc}]+/gu, " "));

function withHosts(file: TaskFile, hosts: readonly string[]): TaskFile {
  const own = file.network ?? [];
  // Private hosts and a provider's own sets may need their entries beside the wildcard.
  const all = [...new Set([...own, ...hosts])];
  if (all.length === own.length || own.includes("*")) return file;
  return { ...file, network: all.length > MAX_DESTINATIONS ? ["*"] : all };
}
