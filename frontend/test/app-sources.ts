import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** Reads the source files of the app's pages. Paths are relative to `frontend/`. */
export function appSources(): { path: string; text: string }[] {
  const cwd = join(import.meta.dirname, "..");
  return globSync("{features,pages,ui}/**/*.{ts,tsx}", { cwd }).map((path) => ({
    path,
    text: readFileSync(join(cwd, path), "utf8"),
  }));
}
