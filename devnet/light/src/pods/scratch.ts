import { access, constants, mkdtemp, realpath, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { KubernetesError } from "../../../../packages/kubernetes/src/errors.ts";
import { defaultCacheDir } from "../../../../packages/kubernetes/src/layout.ts";

/** Short enough for the pods' Unix sockets, and safe to paste into a shell command. Not every state folder or TMPDIR is. */
const USABLE_PATH = /^[\w./-]{1,48}$/;

/** Makes a private folder for pods in the first of these that will do. /tmp comes last, because it is often in memory. */
export async function makePodsDir(
  parents: readonly string[] = ["/var/tmp", defaultCacheDir(), "/tmp"],
): Promise<string> {
  for (const parent of parents) {
    const dir = await mkdtemp(join(parent, "dekuper-")).then(
      (made) => realpath(made),
      () => undefined,
    );
    if (dir === undefined) continue;
    if (USABLE_PATH.test(dir) && (await canRunPrograms(dir))) return dir;
    await rm(dir, { recursive: true });
  }
  throw new KubernetesError("CLUSTER_FAILED", `pods cannot run in any of ${parents.join(", ")}`, {
    hint: "set XDG_CACHE_HOME to a short path without spaces, on a disk that is not mounted noexec",
  });
}

async function canRunPrograms(dir: string): Promise<boolean> {
  const probe = join(dir, "probe");
  await writeFile(probe, "", { mode: 0o700 });
  return access(probe, constants.X_OK).then(
    () => true,
    () => false,
  );
}
