import { hash } from "node:crypto";
import { chmod, symlink } from "node:fs/promises";
import { basename, join } from "node:path";
import { type CacheOptions, makeOnce } from "../../../../packages/kubernetes/src/build/make-once.ts";
import { commandFiles } from "../../../../packages/kubernetes/src/images/command-layer.ts";
import type { TaskImageName } from "../../../../packages/kubernetes/src/images/ensure-image.ts";
import { ensureTool } from "../../../../packages/kubernetes/src/tools/install.ts";
import { writeWithParents } from "../pods/files.ts";
import type { LightImage } from "../settings.ts";
// Its Python 3.12 and torch 2.13 are the newest for which we can lock a torchvision from conda-forge. The published wheel of
// torchvision is no substitute, because it links the CUDA build of torch.
import TORCH from "./torch.conda.json" with { type: "json" };

/** Installs what stands for one of the local market's images, or finds it in the cache. */
export async function ensureLightImage(
  name: TaskImageName | "agent",
  options: CacheOptions,
): Promise<LightImage> {
  if (name === "torch") return { ...imageOf(name, await ensureTool(TORCH, options)), isPython: true };
  return imageOf(name, name === "dekuper" ? await ensureCommand(options) : undefined);
}

/** A folder's name identifies its contents. */
export function imageOf(name: string, folder: string | undefined): LightImage {
  const digest = hash("sha256", basename(folder ?? name));
  return { name, reference: `localhost/${name}@sha256:${digest}`, ...(folder && { folder }) };
}

/** Copies the command's bundle, which the next edit of the checkout would replace under a running pod. */
function ensureCommand(options: CacheOptions): Promise<string> {
  const files = commandFiles();
  const folder = join(
    options.cacheDir,
    "tools",
    `command-${hash("sha256", JSON.stringify(files)).slice(0, 12)}`,
  );
  return makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, async (draft) => {
    for (const [path, text] of files) await writeWithParents(join(draft, path), text);
    await chmod(join(draft, "bin/dekuper.mjs"), 0o755);
    await symlink("dekuper.mjs", join(draft, "bin/dekuper"));
  });
}
