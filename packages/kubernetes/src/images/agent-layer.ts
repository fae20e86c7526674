import { createWriteStream, globSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { fileURLToPath } from "node:url";
import { pack } from "tar-stream";
import { ensureBinaries } from "../build/binaries.ts";
import type { BinaryRecipe } from "../build/binary-recipes.ts";
import type { Progress } from "../progress.ts";
import { header, type ImageConfig } from "./oci-archive.ts";

/** The programs of this repository that run in pods: the pod agent, and what connects pods to the Internet. */
export const PROGRAMS: BinaryRecipe = {
  name: "pod-programs",
  moduleDir: fileURLToPath(new URL("../../../../agent", import.meta.url)),
  packages: ["./cmd/agent", "./cmd/internet"],
  tags: "",
  variables: [],
  cgo: false,
  programs: ["agent", "internet"],
  links: [],
};

/** The settings of the agent's image, here and in a release. */
export const AGENT_CONFIG: ImageConfig = { Entrypoint: ["/agent"], User: "1000:1000" };

/** Builds the programs, or finds them in the cache. Returns their folder, whose name depends on the sources and the compiler. */
export function buildAgent(cacheDir: string, onProgress: Progress, signal?: AbortSignal): Promise<string> {
  return ensureBinaries({ cacheDir, onProgress, signal, recipes: [PROGRAMS] });
}

const PYTHON = fileURLToPath(new URL("../../../python", import.meta.url));

/** Returns the files of the Python package, which the agent offers to tasks, by their paths in its image. */
export function pythonFiles(): (readonly [path: string, text: string])[] {
  return globSync("dekuper/**/*.py", { cwd: PYTHON })
    .sort()
    .map((path) => [`python/${path}`, readFileSync(join(PYTHON, path), "utf8")]);
}

/** Writes a layer that holds the programs of a folder, and the Python package. */
export async function writeAgentLayer(folder: string, output: string): Promise<void> {
  const layer = pack();
  const written = pipeline(layer, createWriteStream(output));
  for (const name of PROGRAMS.programs)
    layer.entry(header(name, { mode: 0o755 }), await readFile(join(folder, name)));
  for (const [path, text] of pythonFiles()) layer.entry(header(path, { mode: 0o644 }), text);
  layer.finalize();
  await written;
}
