/**
 * Gives a pod without mounts a Python installation of its own, made of links into the shared one. `pip install`, `pip uninstall` and
 * `uv pip install --system` then change only that pod. A virtual environment would not do: uv ignores the packages of its base.
 */
import { copyFileSync, linkSync, mkdirSync, symlinkSync } from "node:fs";
import { readdir, readFile, readlink, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";

/** The folders into which installers write. They are real folders with a link for each file; any other is one link. */
const WRITABLE =
  /^(bin|etc|include|share|(etc|share\/man)(\/.*)?|lib(\/python[\d.]+(\/site-packages(\/.*)?)?)?)$/;
/** Python takes its prefix from the real path of its executable. */
const INTERPRETER = /^bin\/python[\d.]*$/;
const MAX_SCRIPT_BYTES = 64 * 1024;

/** `prefix` is the path that the scripts in `source` contain. */
export async function linkPython(
  source: string,
  target: string,
  prefix = source,
  folder = "",
): Promise<void> {
  mkdirSync(join(target, folder));
  for (const entry of await readdir(join(source, folder), { withFileTypes: true })) {
    const path = join(folder, entry.name);
    const [from, to] = [join(source, path), join(target, path)];
    const script = folder === "bin" && entry.isFile() ? await readScript(from) : undefined;
    if (script !== undefined) await writeFile(to, script.replaceAll(prefix, target), { mode: 0o755 });
    else if (entry.isSymbolicLink()) symlinkSync(await readlink(from), to);
    else if (entry.isFile()) linkFile(from, to, INTERPRETER.test(path) ? copyFileSync : symlinkSync);
    else if (WRITABLE.test(path)) await linkPython(source, target, prefix, path);
    else symlinkSync(from, to);
  }
}

/** A hard link is the cheapest, but cannot cross file systems. */
function linkFile(from: string, to: string, otherwise: (from: string, to: string) => void): void {
  try {
    linkSync(from, to);
  } catch {
    otherwise(from, to);
  }
}

async function readScript(path: string): Promise<string | undefined> {
  const text = (await stat(path)).size > MAX_SCRIPT_BYTES ? "" : await readFile(path, "utf8");
  return text.startsWith("#!") ? text : undefined;
}
