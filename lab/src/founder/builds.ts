/** Builds the parts of a lab, with a command's cache and progress line. */
import { defaultCacheDir, type ImageName } from "@dekuper/kubernetes";
import { DekuperError, type Network } from "@dekuper/protocol";
import { ensureGeth } from "@dekuper/provision/geth";
import type { CommandContext } from "../../../cli/src/plugin-api.ts";
import type { CacheOptions } from "../../../packages/kubernetes/src/build/make-once.ts";
import { installApp } from "../app/files.ts";
import { installBuildTools } from "../images/build-tools.ts";
import { installImages, LAB_IMAGES } from "../images/install.ts";

/** Parses `--images`. */
export function readImageNames(text: string | undefined): readonly ImageName[] {
  if (text === undefined) return LAB_IMAGES;
  const typed = new Set(text === "none" ? [] : text.split(","));
  const names = LAB_IMAGES.filter((name) => typed.has(name));
  if (names.length === typed.size) return names;
  throw new DekuperError(
    "USAGE",
    `--images: got ${JSON.stringify(text)}, expected none, or some of ${LAB_IMAGES.join()}.`,
  );
}

export function buildGeth(context: CommandContext): Promise<string> {
  return ensureGeth(begin(context, "building geth"));
}

export async function buildImages(
  context: CommandContext,
  folder: string,
  names: readonly ImageName[],
): Promise<Network["images"]> {
  context.progress.clear();
  if (names.length > 0) await installBuildTools();
  return installImages(folder, { ...begin(context, "building the images"), names });
}

export function buildApp(context: CommandContext, folder: string): Promise<void> {
  const { onProgress: show, signal } = begin(context, "building the app");
  return installApp(folder, { step: show, detail: show, activity: show, done: show }, signal);
}

function begin(
  { env, progress, signal }: CommandContext,
  step: string,
): CacheOptions & { onProgress(line: string): void } {
  progress.step(step);
  return {
    cacheDir: defaultCacheDir(env),
    signal,
    onProgress: (line) => progress.step(step, line, { mayBeLong: true }),
  };
}
