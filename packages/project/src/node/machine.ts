import { resolve } from "node:path";
import type { SourceFolder, TaskSpec } from "@dekuper/protocol";

export type Env = Readonly<Record<string, string | undefined>>;

/** The user's machine, and what a task takes from it. Paths are absolute. */
export interface Machine {
  readonly env: Env;
  readonly home: string;
  /** The folder that becomes /input, and the one in which the command would start. */
  readonly root: string;
  readonly start: string;
  readonly inputs: SourceFolder;
  readonly spec: Pick<TaskSpec, "env" | "mounts" | "sharedFolders">;
  readonly setup: string;
}

export const resolveHere = ({ home, start }: Machine, path: string): string =>
  resolve(
    start,
    path.replace(/^~(?=$|\/)/, () => home),
  );
