/**
 * Gives a pod a Python installation of its own, made of links into the shared one. `pip install`, `pip uninstall` and
 * `uv pip install --system` then change only that pod. A virtual environment would not do: uv ignores the packages of its base.
 */
import { constants, mkdirSync, symlinkSync } from "node:fs";
import { copyFile, readdir, readFile, readlink, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";

/** The shared prefix and the pod's, each as this process sees it and as the pod does. */
export interface Prefixes {
  readonly source: string;
  readonly visibleSource: string;
  readonly target: string;
  readonly visibleTarget: string;
}

/** The folders into which installers write. They are real folders with a link for each file; any other is one link. */
const WRITABLE =
  /^(bin|etc|include|share|(etc|share\/man)(\/.*)?|lib(\/python[\d.]+(\/site-packages(\/.*)?)?)?)$/;
/** Python takes its prefix from the real path of its executable. */
const INTERPRETER = /^bin\/python[\d.]*$/;
const MAX_SCRIPT_BYTES = 64 * 1024;

export async function linkPython(prefixes: Prefixes, folder = ""): Promise<void> {
  const { source, visibleSource, target, visibleTarget } = prefixes;
  mkdirSync(join(target, folder));
  for (const entry of await readdir(join(source, folder), { withFileTypes: true })) {
    const path = join(folder, entry.name);
    const [from, to] = [join(source, path), join(target, path)];
    if (entry.isSymbolicLink()) symlinkSync(await readlink(from), to);
    else if (entry.isDirectory() && WRITABLE.test(path)) await linkPython(prefixes, path);
    else if (INTERPRETER.test(path)) await copyFile(from, to, constants.COPYFILE_FICLONE);
    else {
      const script = folder === "bin" && entry.isFile() ? await readScript(from) : undefined;
      if (script === undefined) symlinkSync(join(visibleSource, path), to);
      else await writeFile(to, script.replaceAll(source, visibleTarget), { mode: 0o755 });
    }
  }
}

async function readScript(path: string): Promise<string | undefined> {
  const text = (await stat(path)).size > MAX_SCRIPT_BYTES ? "" : await readFile(path, "utf8");
  return text.startsWith("#!") ? text : undefined;
}
