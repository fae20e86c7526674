/** A pod's folder. It is laid out like a container's root, so the agent can use it with or without mounts. */
import { mkdir, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { V1Container } from "@kubernetes/client-node";
import { GPU_RESOURCE, simulatedDevice } from "../../../../packages/kubernetes/src/devices/gpus.ts";
import { pythonFiles } from "../../../../packages/kubernetes/src/images/agent-layer.ts";
import { runCommand } from "../../../../packages/kubernetes/src/machine/command.ts";
import type { ClusterSettings, LightImage } from "../settings.ts";
import type { PodGpus } from "./gpus.ts";

/** Paths in a pod. */
export const HOME = "/root";
const TOOLS = "/dekuper/tools";
const DRIVER = "/dekuper/driver";
export const SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** The two containers of a worker that keep running. `createPodFiles` does the work of the third, `prepare`. */
export interface Worker {
  readonly hostname: string;
  readonly helper: V1Container;
  readonly main: V1Container;
}

export interface PodFiles {
  readonly root: string;
  readonly image: LightImage;
  readonly gpus: PodGpus;
  /** The folder of each Kubernetes volume, by name. */
  readonly volumes: ReadonlyMap<string, string>;
  /** Paths below the root that the task has beside its volumes. */
  readonly own: readonly string[];
  /** Programs of the machine and its driver's libraries, by their paths in the pod. */
  readonly tools: Readonly<Record<string, string>>;
}

export async function createPodFiles(
  root: string,
  { helper, main }: Worker,
  gpus: PodGpus,
  settings: ClusterSettings,
): Promise<PodFiles> {
  const image = settings.images.find(({ reference }) => reference === main.image);
  if (image === undefined) throw new Error(`a light cluster cannot pull ${main.image}`);

  // Where both containers mount a volume, it lies at the helper's path.
  const mounts = [main, helper].flatMap(({ volumeMounts = [] }) => volumeMounts);
  const volumes = new Map(mounts.map(({ name, mountPath }) => [name, join(root, mountPath)]));
  for (const folder of [...volumes.values(), root + HOME]) await mkdir(folder, { recursive: true });

  await runCommand(join(settings.programs, "agent"), ["-root", root, "init"]);
  for (const [path, source] of pythonFiles()) await writeWithParents(join(root, "dekuper/bin", path), source);

  const gpuCount = gpuCountOf(main);
  const { real } = settings.gpus;
  const devices = Array.from({ length: real ? 0 : gpuCount }, (_, index) => `/dev/nvidia${index}`);
  for (const device of devices) await writeWithParents(root + device, simulatedDevice(settings.gpus));
  const libraries = gpus.uuids.length > 0 ? Object.entries(real?.files.libraries ?? {}) : [];

  return {
    root,
    image,
    gpus,
    volumes,
    own: [HOME, ...devices],
    tools: {
      [`${TOOLS}/node`]: process.execPath,
      ...(gpuCount > 0 && {
        [`${TOOLS}/nvidia-smi`]: real?.files.nvidiaSmi ?? join(settings.programs, "nvidia-smi"),
      }),
      ...Object.fromEntries(libraries.map(([name, path]) => [`${DRIVER}/${name}`, path])),
    },
  };
}

/**
 * What an image's configuration and NVIDIA's runtime would set. Nothing comes from the user's own environment.
 * `root` and `prefix`: where the task sees the pod's folder and the image's.
 */
export function imageVariables(
  { image: { isPython, morePrograms }, gpus }: PodFiles,
  root: string,
  prefix: string | undefined,
): Record<string, string> {
  return {
    PATH: [prefix && `${prefix}/bin`, root + TOOLS, morePrograms && `${prefix}/${morePrograms}`, SYSTEM_PATH]
      .filter(Boolean)
      .join(":"),
    HOME: root + HOME,
    LANG: "C.UTF-8",
    ...(gpus.uuids.length > 0 && { LD_LIBRARY_PATH: root + DRIVER }),
    ...(isPython && { SSL_CERT_FILE: `${prefix}/ssl/cacert.pem` }),
  };
}

export const gpuCountOf = ({ resources }: V1Container): number =>
  Number(resources?.limits?.[GPU_RESOURCE] ?? 0);

export const variablesOf = ({ env = [] }: V1Container): Record<string, string> =>
  Object.fromEntries(env.map(({ name, value = "" }) => [name, value]));

export async function writeWithParents(path: string, content: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, content);
}

export async function linkWithParents(target: string, path: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  await symlink(target, path);
}

/** Removes a tree, even if a task has made folders in it read-only. Follows no link. */
export async function removeTree(folder: string): Promise<void> {
  const remove = () => runCommand("rm", ["-rf", "--", folder]);
  await remove().catch(() => runCommand("chmod", ["-R", "u+rwX", "--", folder]).then(remove, remove));
}
