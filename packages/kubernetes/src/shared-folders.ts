/** The folders that a workstation's owner shares with its pods. binaries/gpus/cmd/sharing-runc reads the list for each container. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { writeFileAtomically } from "../../protocol/src/node/host/index.ts";
import { KubernetesError } from "./errors.ts";
import type { ClusterLayout } from "./layout.ts";
import type { ClusterSettings } from "./settings.ts";

export interface SharedFolder {
  /** Where pods find it. */
  readonly path: string;
  /** The same folder, without symlinks. */
  readonly source: string;
  /** The user and the group whose files pods may read, besides the world-readable ones. */
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
}

export const sharingRuncOf = ({ gpuBinDir }: Pick<ClusterSettings, "gpuBinDir">): string =>
  join(gpuBinDir, "sharing-runc");

export function readSharedFolders({ sharedFoldersFile: file }: ClusterLayout): SharedFolder[] {
  if (!existsSync(file)) return [];
  try {
    const { version, folders } = JSON.parse(readFileSync(file, "utf8"));
    const isValid = ({ path, source }: SharedFolder) => path.startsWith("/") && source.startsWith("/");
    if (version === 1 && folders.every(isValid)) return folders;
  } catch {
    // The error below names the file.
  }
  throw new KubernetesError("CLUSTER_FAILED", `${file} is damaged, or from a newer release`, {
    hint: "delete it, and share the folders again",
  });
}

export function writeSharedFolders(layout: ClusterLayout, folders: readonly SharedFolder[]): void {
  writeFileAtomically(layout.sharedFoldersFile, `${JSON.stringify({ version: 1, folders }, undefined, 2)}\n`);
}
