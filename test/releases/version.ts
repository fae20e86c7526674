import { join } from "node:path";
import { root } from "../lib/run-suite.ts";
import { installRelease } from "./install.ts";
import type { Release } from "./releases.ts";

/** The sources of a release or of the checkout, ready to run. */
export interface Version {
  readonly folder: string;
  /** Path of its `dekuper`. */
  readonly command: string;
}

const versionIn = (folder: string): Version => ({ folder, command: join(folder, "cli/bin/dekuper.mjs") });

export const checkout: Version = versionIn(root);

/** Installs the release unless the cache has it. */
export async function versionOf(release: Release, options?: { readonly isLab: boolean }): Promise<Version> {
  return versionIn(await installRelease(release, options));
}
