import type { FolderTree, SourceFolder, TaskFile, TaskSpec } from "@dekuper/protocol";

/** The default of `output.maxSize` in release 0.1.0, in bytes. */
const LEGACY_MAX_OUTPUT_BYTES = 1024 ** 3;

/** The spec and inputs that release 0.1.0 builds from a task file. `inputs` is omitted if this release builds the same. */
export interface LegacyWork {
  readonly spec: TaskSpec;
  readonly inputs?: FolderTree;
}

/**
 * Applies the defaults of release 0.1.0 to a task, so that runs started by that release can be recognized. `spec` and
 * `folder` are what the current release builds from `file`. Reads no inputs.
 */
export function legacyWorkOf(from: {
  readonly file: Pick<TaskFile, "command" | "setup" | "output">;
  readonly spec: TaskSpec;
  readonly folder: (SourceFolder & { readonly asReleased?: SourceFolder | undefined }) | undefined;
  /** True if the task's input tree is packed differently from the one that `treeOf` builds. */
  readonly isSteady?: boolean;
  readonly treeOf: (folder: SourceFolder) => FolderTree;
}): LegacyWork {
  const { file, spec, folder, treeOf } = from;
  const released = folder?.asReleased ?? (from.isSteady ? folder : undefined);
  return {
    spec: {
      ...spec,
      command: legacyCommandOf(file.command) ?? spec.command,
      ...(file.setup !== undefined && { setup: [file.setup].flat().join("\n") }),
      output: file.output?.maxSize === undefined ? { maxBytes: LEGACY_MAX_OUTPUT_BYTES } : spec.output,
    },
    ...(released && { inputs: treeOf(released) }),
  };
}

function legacyCommandOf(command: TaskFile["command"]): string[] | undefined {
  if (command === undefined) return undefined;
  if (typeof command === "string") return ["sh", "-c", command];
  return /\s/.test(command[0] ?? "") ? ["sh", "-c", ["set -e", ...command].join("\n")] : [...command];
}
