import type { Feature, SourceFolder, TaskWarning } from "@dekuper/protocol";
import { siteFoldersUsedBy } from "../slurm/site-folders.ts";
import { NEWER_SRUN_OPTIONS, stepsIn } from "../slurm/srun.ts";
import { slurmWarnings } from "../slurm/warnings.ts";
import { readShellScripts } from "./shell-scripts.ts";
import { usesSlurm } from "./slurm-detection.ts";
import { findCommandSources } from "./sources.ts";

/** A warning that applies only at a provider without `feature`. */
export interface FeatureWarning extends TaskWarning {
  readonly feature: Feature;
}

/** Names what a batch script will miss at an older provider. Those still accept it, since the lines may never run. */
export async function olderSlurmWarnings(
  command: string,
  env: Readonly<Record<string, string>>,
  inputs: SourceFolder | undefined,
): Promise<FeatureWarning[] | undefined> {
  if (!usesSlurm(command)) return undefined;
  const sources = await findCommandSources({ text: command, words: [] }, inputs);
  const scripts = await readShellScripts(command, inputs, sources);
  const folders = siteFoldersUsedBy([...sources, ...scripts], env);
  const given = new Set(
    scripts.flatMap(({ text }) => stepsIn(text)).flatMap(({ values }) => [...values.keys()]),
  );
  const options = NEWER_SRUN_OPTIONS.map((entry) => entry.replace("=", "")).filter((name) => given.has(name));
  return slurmWarnings(
    folders.length > 0 &&
      `This provider's release does not set ${folders.map(([name]) => `$${name}`).join(" or ")}, so files written there would be lost. Add \`${folders.map((pair) => `--env ${pair.join("=")}`).join(" ")}\`.`,
    options.length > 0 &&
      `At this provider's release, srun fails on ${options.map((name) => `--${name}`).join(", ")}. Choose another provider, or edit the script.`,
  ).map((warning) => ({ ...warning, feature: "slurm-site" }));
}
