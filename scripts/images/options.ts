import { join, resolve } from "node:path";
import { DekuperError, parseImage } from "@dekuper/protocol";
import { Command } from "commander";
import manifest from "../../package.json" with { type: "json" };
import { ARCHITECTURES, type Architecture } from "./system.ts";

/** What the founder asks of `npm run images`. */
export interface ImagesOptions {
  /** `HOST` or `HOST/PATH`. Undefined: nothing is pushed. */
  readonly registry: string | undefined;
  readonly isPrivate: boolean;
  readonly hasArchive: boolean;
  readonly isOnlyCheck: boolean;
  readonly architectures: readonly Architecture[];
  readonly version: string;
  readonly folder: string;
}

const collect = (value: string, before: readonly string[] = []) => [...before, value];

/** Parses the command line. Paths count from the folder in which the user ran npm. */
export function readImagesOptions(args: readonly string[], cwd: string): ImagesOptions {
  const command = new Command("npm run images --")
    .description(
      "Builds the images and the Helm chart, pushes them, and checks that a stranger can pull them.",
    )
    .argument("[registry]", "where they go, such as ghcr.io/north/dekuper")
    .option("--private", "they need a login, so check the pull with yours")
    .option("--check", "only check again what the last command has pushed")
    .option("--archive", "write images.tar for k3s; then the registry can be left out")
    .option("--arch <name>", "amd64 or arm64; can be repeated (default: both)", collect)
    .option("--version <version>", "the chart's version", manifest.version)
    .option("--to <folder>", "where the files go (default: dist/images)")
    .addHelpText(
      "after",
      "\nThe login is that of `docker login` or `podman login`. Without them, set\nDEKUPER_REGISTRY_USER and DEKUPER_REGISTRY_PASSWORD.",
    )
    .parse(args, { from: "user" });
  const options = command.opts();
  const [registry] = command.args;
  if (options.check && (registry !== undefined || options.archive))
    throw usage("--check builds nothing, so it takes no registry and no --archive.");
  if (!options.check && !options.archive && registry === undefined)
    throw usage("Name a registry, such as ghcr.io/north/dekuper, or give --archive.");
  if (!/^\d+\.\d+\.\d+(-[\dA-Za-z.-]{1,64})?$/.test(options.version))
    throw usage(`--version: got ${options.version}, expected a version such as 0.4.0 or 0.3.0-north.1.`);
  const names: readonly string[] = options.arch ?? ARCHITECTURES;
  const unknown = names.find((name) => !ARCHITECTURES.includes(name as Architecture));
  if (unknown !== undefined) throw usage(`--arch: got ${unknown}, expected ${ARCHITECTURES.join(" or ")}.`);
  return {
    registry: registry === undefined ? undefined : readRegistry(registry),
    isPrivate: options.private === true,
    hasArchive: options.archive === true,
    isOnlyCheck: options.check === true,
    architectures: ARCHITECTURES.filter((name) => names.includes(name)),
    version: options.version,
    folder: resolve(cwd, options.to ?? join("dist", "images")),
  };
}

/** Takes only names that a task may have as its image. */
function readRegistry(text: string): string {
  const registry = text.replace(/\/$/, "");
  try {
    if (parseImage(`${registry}/agent@sha256:${"0".repeat(64)}`).host !== "localhost") return registry;
  } catch {
    // The message below says it for a registry.
  }
  throw usage(
    `Registry: got ${text}, expected a host's name and a path in lower case, without https://, such as ghcr.io/north/dekuper.`,
  );
}

const usage = (message: string): DekuperError =>
  new DekuperError("USAGE", message, { hint: "`npm run images -- --help` lists the options." });
