import type { PathFinding } from "@dekuper/protocol";

/** What one workstation has of some paths. */
export interface WorkstationPaths {
  readonly name: string;
  readonly folders: readonly string[];
  /** Has no entry for a path about which the workstation did not answer. */
  readonly found: ReadonlyMap<string, PathFinding>;
}

/** The folders that the workstations of a lab share. */
export interface LabFolders {
  /** Those of all workstations, sorted. */
  readonly folders: readonly string[];
  /** Asks the workstations that share a folder. */
  find(paths: readonly string[]): Promise<readonly WorkstationPaths[]>;
}

/** A symlink of the project that leads into a shared folder. `path` is relative to /input. */
export interface SharedLink {
  readonly path: string;
  readonly target: string;
}
