import { createWriteStream } from "node:fs";
import { readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { type Pack, pack } from "tar-stream";
import { runCommand } from "../machine/command.ts";
import type { Progress } from "../progress.ts";
import { ensureStablePackage } from "../tools/debian.ts";
import { header } from "./oci-archive.ts";

const PASSWD =
  "root:x:0:0::/root:/bin/sh\nuser:x:1000:1000::/home:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n";
const GROUP = "root:x:0:\nuser:x:1000:\nnogroup:x:65534:\n";

/** Returns the path of Debian's busybox in the cache. */
export async function ensureBusybox(
  cacheDir: string,
  onProgress: Progress,
  signal?: AbortSignal,
): Promise<string> {
  return join(
    await ensureStablePackage("busybox-static", { cacheDir, onProgress, signal }),
    "usr/bin/busybox",
  );
}

/** The parts of glibc that NVIDIA's `nvidia-smi` and driver libraries load, beside `libc` itself. */
export const GLIBC_PARTS = ["libdl.so.2", "libm.so.6", "libpthread.so.0", "librt.so.1"];

/** Returns the paths of this machine's C library and its loader. */
export async function findGlibc(): Promise<string[]> {
  const loaded: string[] = (await runCommand("ldd", ["/bin/sh"])).match(/\/\S+/g) ?? [];
  return loaded.flatMap((path) =>
    path.endsWith("/libc.so.6") ? [path, ...GLIBC_PARTS.map((name) => join(dirname(path), name))] : path,
  );
}

/** Writes the layer of `busybox` and `pause`: Debian's statically linked busybox under all its names, and copies of `libraries`. */
export async function writeBusyboxLayer(
  busybox: string,
  output: string,
  libraries: readonly string[] = [],
): Promise<void> {
  const layer = pack();
  const written = pipeline(layer, createWriteStream(output));
  await addBusybox(busybox, layer);
  for (const path of libraries) layer.entry(header(path.slice(1), { mode: 0o755 }), await readFile(path));
  layer.finalize();
  await written;
}

export async function addBusybox(busybox: string, layer: Pack): Promise<void> {
  const applets = (await runCommand(busybox, ["--list"]))
    .split("\n")
    .filter((name) => name && name !== "busybox");
  for (const name of ["bin", "etc", "home", "root"])
    layer.entry(header(name, { type: "directory", mode: 0o755 }));
  layer.entry(header("tmp", { type: "directory", mode: 0o1777 }));
  layer.entry(header("bin/busybox", { mode: 0o755 }), await readFile(busybox));
  for (const name of applets.sort())
    layer.entry(header(`bin/${name}`, { type: "symlink", linkname: "busybox" }));
  layer.entry(header("etc/passwd"), PASSWD);
  layer.entry(header("etc/group"), GROUP);
}
