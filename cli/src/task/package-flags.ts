/** The flags that add to a task's setup: `--with`, `--extra`, `--image-torch`, `--apt` and `--setup`. */

import { spawnSync } from "node:child_process";
import { dirname, resolve } from "node:path";
import { projectFiles } from "@dekuper/client/node";
import { type SetupAdditions, withSetupAdditions } from "@dekuper/project/packages";
import { DekuperError, isRemote, shellQuote, type TaskFile } from "@dekuper/protocol";
import { containsPath, relativePosixPath } from "./edited-task.ts";

const PACKAGE_FLAGS = ["with", "extra", "apt", "setup"] as const;

export const packageFlagsToArgs = (flags: SetupAdditions): string[] => [
  ...PACKAGE_FLAGS.flatMap((name) =>
    (flags[name] ?? []).flatMap((value) => [`--${name}`, shellQuote(value)]),
  ),
  ...(flags.imageTorch ? ["--image-torch"] : []),
];

/** Returns the flags that affect how a task is inferred, if any is set. */
export const requestedPackagesOf = (flags: SetupAdditions): SetupAdditions | undefined =>
  flags.with?.length || flags.extra?.length || flags.imageTorch
    ? { with: flags.with, extra: flags.extra, imageTorch: flags.imageTorch }
    : undefined;

/** Lets bash parse a line without running it. On a machine without bash, the pod reports the mistake. */
function requireShellSyntax(line: string): void {
  const env = { ...process.env, BASH_ENV: undefined };
  if (spawnSync("bash", ["-n", "-O", "extglob"], { input: line, env }).status === 2)
    throw new DekuperError("USAGE", `--setup: got ${JSON.stringify(line)}, which is not valid shell syntax.`);
}

/** Applies the flags to a task whose file is at `path`. */
export async function applyPackageFlags(
  file: TaskFile,
  flags: SetupAdditions & { readonly image?: string | undefined },
  path: string,
): Promise<TaskFile> {
  if (packageFlagsToArgs(flags).length === 0) return file;
  flags.setup?.forEach(requireShellSyntax);
  const own = dirname(resolve(path));
  const whole = file.inputs?.find(
    ({ from, to }) => to === "" && !isRemote(from) && containsPath(resolve(own, from), own),
  );
  const root = resolve(own, whole?.from ?? ".");
  return withSetupAdditions({ ...file, ...(flags.image && { image: flags.image }) }, flags, {
    files: projectFiles(root),
    from: relativePosixPath(own, root),
    folder: relativePosixPath(root, process.cwd()),
  });
}
