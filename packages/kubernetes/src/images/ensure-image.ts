import { createHash } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { type CacheOptions, makeOnce } from "../build/make-once.ts";
import { KubernetesError } from "../errors.ts";
import { type Progress, silent, tellEachSecond } from "../progress.ts";
import { type ClusterImage, readJson, writeJson } from "../settings.ts";
import { MIRROR_HINT } from "../tools/debian.ts";
import { AGENT_CONFIG, buildAgent, pythonFiles, writeAgentLayer } from "./agent-layer.ts";
import { ensureBusybox, findGlibc, GLIBC_PARTS, writeBusyboxLayer } from "./busybox-layer.ts";
import { commandFiles, writeCommandLayer, writeNodeLayer } from "./command-layer.ts";
import { COMPRESSED, type ImageConfig, type Layer, layerOf, writeOciArchive } from "./oci-archive.ts";
import { torchContents, writeTorchLayer } from "./torch-layer.ts";

export type ImageName = "pause" | "agent" | "node" | TaskImageName;
export type TaskImageName = "busybox" | "torch" | "dekuper";

interface Making {
  cacheDir: string;
  contents: string;
  onLine: Progress;
  /** Folder for temporary files. */
  scratch: string;
  signal: AbortSignal | undefined;
}

interface ImageRecipe {
  config: ImageConfig;
  /** Describes everything that goes into the layer. The same text means the same image. */
  contents: (cacheDir: string, onProgress: Progress, signal?: AbortSignal) => string | Promise<string>;
  /** What else goes into it, such as files of this repository. */
  sources?: () => readonly unknown[];
  /** The image on whose layer this one lies. A cluster must have that first. */
  base?: ImageName;
  /** Whether to compress its archive. containerd then keeps only the unpacked files, and cannot push the image. */
  isLarge?: boolean;
  writeLayer: (output: string, making: Making) => Promise<void>;
}

const RECIPE_VERSION = 1;

const RECIPES: Record<ImageName, ImageRecipe> = {
  pause: {
    config: { Env: ["PATH=/bin"], Entrypoint: ["/bin/busybox", "sleep", "2147483647"], User: "65535:65535" },
    contents: ensureBusybox,
    writeLayer: (output, { contents }) => writeBusyboxLayer(contents, output),
  },
  agent: {
    config: AGENT_CONFIG,
    contents: buildAgent,
    sources: pythonFiles,
    writeLayer: (output, { contents }) => writeAgentLayer(contents, output),
  },
  busybox: {
    config: { Env: ["PATH=/bin"], Cmd: ["sh"] },
    contents: ensureBusybox,
    sources: () => GLIBC_PARTS,
    writeLayer: async (output, { contents }) => writeBusyboxLayer(contents, output, await findGlibc()),
  },
  node: {
    config: { Env: ["PATH=/bin"] },
    contents: ensureBusybox,
    sources: () => [process.version, process.execPath],
    isLarge: true,
    writeLayer: (output, { contents }) => writeNodeLayer(contents, output),
  },
  dekuper: {
    config: { Env: ["PATH=/bin"], Entrypoint: ["dekuper"], User: "1000:1000" },
    contents: () => "",
    sources: commandFiles,
    base: "node",
    writeLayer: writeCommandLayer,
  },
  torch: {
    // Without a token on every worker, `ray start` would refuse to run.
    config: { Env: ["PATH=/usr/local/bin:/usr/bin:/bin", "RAY_AUTH_MODE=disabled"], Cmd: ["python3"] },
    contents: torchContents,
    isLarge: true,
    writeLayer: writeTorchLayer,
  },
};

/** Builds an image, or finds it in the cache by its recipe and content. */
export async function ensureImage(name: ImageName, options: CacheOptions): Promise<ClusterImage> {
  const { cacheDir, onProgress = silent, signal } = options;
  const recipe = RECIPES[name];
  const contents = await recipe.contents(cacheDir, onProgress, signal);
  const below = recipe.base && (await ensureImage(recipe.base, options));
  const base = below && readJson<Layer>(join(dirname(below.tar), "layer.json"));
  const key = createHash("sha256")
    .update(JSON.stringify([RECIPE_VERSION, name, contents, recipe.config, ...(recipe.sources?.() ?? [])]))
    .update(base?.digest ?? "")
    .digest("hex");
  const root = join(cacheDir, "kubernetes", "images");
  const folder = join(root, `${name}-${key.slice(0, 12)}`);
  const archive = `${name}.tar${recipe.isLarge ? COMPRESSED : ""}`;
  const make = async (draft: string, tell: Progress, scratch: string): Promise<void> => {
    let doing = "";
    const [layerFile, output] = [join(draft, "layer.tar"), join(draft, archive)];
    const tag = `localhost/${name}:1`;
    const line = (seconds: number) => `making the image ${name}, ${Math.round(seconds)} s${doing}`;
    const digest = await tellEachSecond(tell, line, async () => {
      await recipe.writeLayer(layerFile, {
        cacheDir,
        contents,
        scratch,
        signal,
        onLine: (said) => (doing = `: ${said}`),
      });
      doing = ": writing its archive";
      if (Object.values(RECIPES).some((other) => other.base === name))
        writeJson(join(draft, "layer.json"), await layerOf(layerFile));
      return writeOciArchive({ layerFile, base, config: recipe.config, tag, output });
    });
    rmSync(layerFile);
    const image = { name, tar: join(folder, archive), tag, reference: `localhost/${name}@${digest}` };
    writeJson(join(draft, "image.json"), image satisfies ClusterImage);
  };
  await makeOnce(folder, { ...options, lockFile: join(root, `${name}.lock`) }, make).catch((cause) => {
    signal?.throwIfAborted();
    if (cause instanceof KubernetesError && cause.code !== "COMMAND_FAILED") throw cause;
    const said = cause instanceof Error ? cause.message : String(cause);
    throw new KubernetesError("IMAGE_FAILED", `the image ${name} could not be made: ${said}`, {
      cause,
      hint: `free some disk space, ${MIRROR_HINT}`,
    });
  });
  return JSON.parse(readFileSync(join(folder, "image.json"), "utf8"));
}
