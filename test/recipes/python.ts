/** A Python with the packages of the recipes and of the trainers' tests, on top of the light market's torch. It knows nothing of Dekuper. */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { ensureLightImage } from "../../devnet/light/src/images/images.ts";
import { makeOnce } from "../../packages/kubernetes/src/build/make-once.ts";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";

const run = promisify(execFile);
const REQUIREMENTS = [
  join(import.meta.dirname, "../../packages/python/recipes/requirements.txt"),
  join(import.meta.dirname, "../../packages/python/recipes/requirements-4bit.txt"),
  join(import.meta.dirname, "../../packages/python/recipes/requirements-gguf.txt"),
  join(import.meta.dirname, "requirements.txt"),
];

/** Installs it once, and returns the interpreter's path. */
export async function recipePython(): Promise<string> {
  const cacheDir = defaultCacheDir();
  const { folder: torch = "" } = await ensureLightImage("torch", { cacheDir });
  const hash = createHash("sha256").update([torch, ...REQUIREMENTS.map((path) => readFileSync(path))].join());
  const folder = join(cacheDir, "tools", `recipes-${hash.digest("hex").slice(0, 12)}`);
  await makeOnce(folder, { cacheDir, lockFile: `${folder}.lock` }, async (draft, tell) => {
    tell("installing the recipes' packages");
    await run(join(torch, "bin/python"), ["-m", "venv", "--system-site-packages", "--without-pip", draft]);
    const files = REQUIREMENTS.flatMap((path) => ["-r", path]);
    await run(join(draft, "bin/python"), ["-m", "pip", "install", "--quiet", ...files]);
  });
  return join(folder, "bin/python");
}
