/**
 * Adds the torch image's CUDA variant to a running containerd. Importing the wheels would store their gigabytes twice more, for every
 * new cluster. So the imported layer only removes Debian's torch and lists the hashes of the wheels and the compilers, which the
 * image's digest thus covers. Their files are then linked into that layer's snapshot, before any container uses it.
 */
import { hash, randomUUID } from "node:crypto";
import { createWriteStream, globSync, readFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { pack } from "tar-stream";
import type { CacheOptions } from "../build/make-once.ts";
import { type Ctr, ctrOf, pinImage } from "../images/ctr.ts";
import { importImage } from "../images/image-store.ts";
import { digestOf, header, type Layer, layerOf, writeOciArchive } from "../images/oci-archive.ts";
import { PYTHON, SITE } from "../images/torch-layer.ts";
import type { ClusterLayout } from "../layout.ts";
import { runCommand } from "../machine/command.ts";
import { ensureTool } from "../tools/install.ts";
import { lockFileOf, type TorchBuild } from "./builds.ts";
import COMPILER_PINS from "./compilers.conda.json" with { type: "json" };
import INSTALLER from "./python.conda.json" with { type: "json" };
import { ensureWheels, linkInto, TORCH_ENTRIES } from "./wheels.ts";

export interface CudaImageOptions extends CacheOptions {
  /** The torch image, by digest. */
  readonly base: string;
  readonly binDir: string;
  readonly layout: ClusterLayout;
}

const NAME = "torch-cuda";
/** Triton and torch.compile need them at run time. They come last on the PATH, so that those of `--apt g++` take their place. */
const COMPILERS = "opt/compilers";
/** Debian's image has no headers. Those of conda's Python are of the same version. */
const HEADERS = `include/python${PYTHON}`;
const REPLACED = [`{${SITE},usr/lib/python3/dist-packages}/${TORCH_ENTRIES}`];

/** Returns the variant's reference by digest. */
export async function addCudaImage(build: TorchBuild, options: CudaImageOptions): Promise<string> {
  const { binDir, layout } = options;
  const python = await ensureTool(INSTALLER, options);
  const wheels = await ensureWheels(build, python, options);
  const compilers = await ensureTool(COMPILER_PINS, options);
  const ctr = ctrOf(binDir, layout.containerdSocket);
  const manifest = JSON.parse(await ctr(["content", "get", digestOf(options.base)]));
  const { config } = JSON.parse(await ctr(["content", "get", manifest.config.digest]));
  config.Env = config.Env.map((variable: string) => variable.replace(/^PATH=.*/, `$&:/${COMPILERS}/bin`));
  const base: Layer = manifest.layers[0];

  await using scratch = await mkdtempDisposable(join(layout.stateDir, `${NAME}-`));
  const [layerFile, tar, tag] = [
    join(scratch.path, "layer.tar"),
    join(scratch.path, "image.tar"),
    `localhost/${NAME}:1`,
  ];
  await writeLayer(layerFile, build, await folderOfSnapshot(ctr, base.digest));
  const reference = `localhost/${NAME}@${await writeOciArchive({ layerFile, base, config, tag, output: tar })}`;
  await importImage(binDir, layout.containerdSocket, { name: NAME, tar, tag, reference });
  await pinImage(ctr, reference);

  const chainId = `sha256:${hash("sha256", `${base.digest} ${(await layerOf(layerFile)).digest}`)}`;
  const root = await folderOfSnapshot(ctr, chainId);
  await linkInto(wheels, join(root, SITE));
  await linkInto(compilers, join(root, COMPILERS));
  await linkInto(join(python, HEADERS), join(root, "usr", HEADERS));
  await runCommand("chmod", ["-R", "a+rX", join(root, "opt"), join(root, "usr/include")]);
  return reference;
}

async function writeLayer(output: string, build: TorchBuild, baseRoot: string): Promise<void> {
  const layer = pack();
  for (const path of globSync(REPLACED, { cwd: baseRoot }).sort())
    layer.entry(header(join(dirname(path), `.wh.${basename(path)}`)), "");
  layer.entry(header(`etc/python${PYTHON}/sitecustomize.py`), ""); // It patches Debian's torch.
  layer.entry(header(`etc/${NAME}.txt`), readFileSync(lockFileOf(build)));
  layer.entry(header(`etc/${NAME}.json`), JSON.stringify([INSTALLER, COMPILER_PINS]));
  layer.finalize();
  await pipeline(layer, createWriteStream(output));
}

/** A view of a snapshot binds its folder, or has it as the top of an overlay. containerd's garbage collector removes the view. */
async function folderOfSnapshot(ctr: Ctr, chainId: string): Promise<string> {
  const [{ Source, Options }]: [{ Source: string; Options: string[] }] = JSON.parse(
    await ctr(["snapshots", "view", "--mounts", randomUUID(), chainId]),
  );
  return /^lowerdir=([^:\n]+)/m.exec(Options.join("\n"))?.[1] ?? Source;
}
