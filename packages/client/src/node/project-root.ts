import { readdirSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { dirname, resolve } from "node:path";

/** Outside a git repository, any of these files marks a folder as a project root. */
export const PROJECT_MARKER_FILES: readonly string[] = [
  "pyproject.toml",
  "requirements.txt",
  "setup.py",
  "environment.yml",
  "environment.yaml",
];

/** How many parent folders of a script are searched for a marker file. */
const MAX_PARENT_LEVELS = 3;

/**
 * Returns the root of the project that a folder belongs to: its repository's, or else the nearest folder with a package file.
 * The home folder and shared ones such as /tmp are never the project of a folder below them.
 */
export function projectRootOf(folder: string): string | undefined {
  const start = resolve(folder);
  const folders = [start];
  for (let above = dirname(start); !isSharedFolder(above); above = dirname(above)) folders.push(above);
  const names = folders.map(listFolder);
  const repository = names.findIndex((own) => own.includes(".git"));
  if (repository >= 0) return folders[repository];
  return folders[
    names.findIndex(
      (own, level) => level <= MAX_PARENT_LEVELS && PROJECT_MARKER_FILES.some((mark) => own.includes(mark)),
    )
  ];
}

/** Tells whether a folder is a general-purpose one, such as the home folder or /tmp, rather than a project. */
export const isSharedFolder = (folder: string): boolean =>
  [dirname(folder), homedir(), dirname(homedir()), tmpdir(), "/tmp"].includes(folder);

function listFolder(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
