/** The image with the `dekuper` command has two layers: Node, which all clusters share, and the command, which changes with its sources. */
import { createReadStream, createWriteStream, globSync, readFileSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { fileURLToPath } from "node:url";
import { pack } from "tar-stream";
import { runCommand } from "../machine/command.ts";
import { addBusybox } from "./busybox-layer.ts";
import { header } from "./oci-archive.ts";

const CLI = fileURLToPath(new URL("../../../../cli", import.meta.url));
const HOME = "opt/dekuper";
const BUNDLE = "dist/bundle";

/**
 * Returns the machine's files by their paths in the image, given what `ldd` prints. The image has no cache for the loader,
 * so each library goes beside libc, wherever the machine keeps it.
 */
export function nodeFiles(ldd: string): Map<string, string> {
  const folder = dirname(/libc\.so\.6 => (\S+)/.exec(ldd)?.[1] ?? "/lib/libc.so.6");
  const files = new Map([["/bin/node", process.execPath]]);
  for (const [, name, from = ""] of ldd.matchAll(/^\s*(?:(\S+) => )?(\/\S+)/gm))
    files.set(name === undefined ? from : resolve(folder, name), from);
  return files;
}

/** Writes a layer with busybox, and with this process's Node and its libraries. */
export async function writeNodeLayer(busybox: string, output: string): Promise<void> {
  const files = nodeFiles(await runCommand("ldd", [process.execPath]));
  const layer = pack();
  const written = pipeline(layer, createWriteStream(output));
  await addBusybox(busybox, layer);
  layer.entry(header("usr/bin/env", { type: "symlink", linkname: "/bin/busybox" }));
  for (const [path, from] of files) {
    const entry = layer.entry(header(path.slice(1), { mode: 0o755, size: statSync(from).size }));
    await pipeline(createReadStream(from, { highWaterMark: 1 << 20 }), entry);
  }
  layer.finalize();
  await written;
}

type TextFile = readonly [path: string, text: string];

const read = (path: string): string => readFileSync(join(CLI, path), "utf8");

/** Returns the launcher for use outside the clone. It runs before any package can, so it gets a copy of `packages/machine`. */
export function launcherFiles(): TextFile[] {
  return globSync(["bin/**/*.mjs", "../packages/machine/*.mjs"], { cwd: CLI })
    .sort()
    .map((path) => [
      path.replace("../packages/", "bin/"),
      read(path).replaceAll("../../packages/machine/", "./machine/"),
    ]);
}

/** Returns the launcher and a consumer's part of the newest bundle, by their paths in `cli`. */
export function commandFiles(): TextFile[] {
  const bundled: string[] = JSON.parse(read(`${BUNDLE}/consumer-files.json`));
  return [
    ["package.json", '{ "type": "module" }'],
    ...launcherFiles(),
    ...bundled.map((name): TextFile => [`${BUNDLE}/${name}`, read(`${BUNDLE}/${name}`)]),
  ];
}

export async function writeCommandLayer(output: string): Promise<void> {
  const layer = pack();
  const written = pipeline(layer, createWriteStream(output));
  for (const [path, text] of commandFiles()) layer.entry(header(`${HOME}/${path}`, { mode: 0o755 }), text);
  layer.entry(header("bin/dekuper", { type: "symlink", linkname: `/${HOME}/bin/dekuper.mjs` }));
  layer.finalize();
  await written;
}
