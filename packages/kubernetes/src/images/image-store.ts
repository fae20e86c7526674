import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { closeSync, mkdirSync, openSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { stopChild } from "../../../protocol/src/node/host/index.ts";
import { type CacheOptions, makeOnce } from "../build/make-once.ts";
import { KubernetesError } from "../errors.ts";
import { endingWithUs, runCommand, succeeds } from "../machine/command.ts";
import { isBusy, Patience } from "../machine/patience.ts";
import { tellEachSecond } from "../progress.ts";
import { type ClusterImage, readJson, writeJson } from "../settings.ts";
import { ctrOf, discardLayers } from "./ctr.ts";
import { COMPRESSED, readArchive } from "./oci-archive.ts";

export interface ImageStoreOptions extends CacheOptions {
  binDir: string;
  images: readonly ClusterImage[];
}

const STORE_VERSION = 1;

const CONTAINERD_PATIENCE_MS = 60_000;

/** Written beside containerd's own folders. */
const RECORD = "images.json";

/**
 * A containerd root in the cache with imported and unpacked images. A new cluster copies it with hard links
 * in less than a second, instead of unpacking a gigabyte of torch. This is safe, because containerd never
 * changes layers.
 */
export async function ensureImageStore(options: ImageStoreOptions): Promise<string> {
  const { cacheDir, binDir, images } = options;
  const references = images.map(({ reference }) => reference).sort();
  const key = createHash("sha256").update(JSON.stringify([STORE_VERSION, ...references]));
  const root = join(cacheDir, "kubernetes", "image-stores");
  const store = join(root, key.digest("hex").slice(0, 12));
  return makeOnce(store, { ...options, lockFile: `${store}.lock` }, async (draft, tell, run) => {
    await tellEachSecond(
      tell,
      (seconds) => `importing ${images.map(({ name }) => name).join(", ")}, ${Math.round(seconds)} s`,
      () =>
        withContainerd(binDir, draft, run, async (socket) => {
          for (const image of images) await importImage(binDir, socket, image);
        }),
    );
    recordImages(draft, images);
  });
}

/** Fills an empty containerd root from a store. Its databases are copied: each containerd writes to its own. */
export async function adoptImageStore(store: string, containerdDir: string): Promise<void> {
  rmSync(containerdDir, { recursive: true, force: true });
  mkdirSync(containerdDir, { recursive: true });
  // Hard links fail if the cache is on another file system.
  const copied = await succeeds("cp", ["-al", `${store}/.`, containerdDir]);
  if (!copied) await runCommand("cp", ["-a", "--reflink=auto", `${store}/.`, containerdDir]);
  const databases = await runCommand("find", [store, "-name", "*.db", "-printf", "%P\\n"]);
  for (const database of databases.split("\n").filter(Boolean)) {
    await runCommand("cp", ["--remove-destination", join(store, database), join(containerdDir, database)]);
  }
}

/** The images that a containerd root has, by reference. */
export function recordedImages(containerdDir: string): ReadonlySet<string> {
  return new Set(readJson<string[]>(join(containerdDir, RECORD)) ?? []);
}

export function recordImages(containerdDir: string, images: readonly ClusterImage[]): void {
  writeJson(
    join(containerdDir, RECORD),
    images.map(({ reference }) => reference),
  );
}

/** Imports an image and also names it by digest, because the kubelet looks it up by the name in the pod. */
export async function importImage(
  binDir: string,
  socket: string,
  { tar, tag, reference }: ClusterImage,
): Promise<void> {
  const ctr = ctrOf(binDir, socket);
  await ctr(["images", "import", "--local", "--snapshotter", "overlayfs", "-"], { input: readArchive(tar) });
  await ctr(["images", "tag", "--force", tag, reference]);
  if (tar.endsWith(COMPRESSED)) await discardLayers(ctr, reference);
}

/** Runs a containerd without Kubernetes on `rootDir` while `use` runs. */
export async function withContainerd(
  binDir: string,
  rootDir: string,
  runDir: string,
  use: (socket: string) => Promise<void>,
): Promise<void> {
  const socket = join(runDir, "c.sock");
  const config = join(runDir, "containerd.toml");
  writeFileSync(
    config,
    `version = 3
root = ${JSON.stringify(rootDir)}
state = ${JSON.stringify(runDir)}
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images", "io.containerd.cri.v1.runtime", "io.containerd.internal.v1.opt", "io.containerd.nri.v1.nri"]
[grpc]
  address = ${JSON.stringify(socket)}
`,
  );
  const log = openSync(join(runDir, "containerd.log"), "w");
  // Unpacking mounts overlays. In a separate mount namespace, they disappear with the process.
  const [program = "", ...args] = endingWithUs(
    ["unshare", "--mount", join(binDir, "containerd"), "--config", config],
    "KILL",
  );
  const child = spawn(program, args, { stdio: ["ignore", log, log] });
  closeSync(log);
  try {
    await waitForSocket(socket, child);
    await use(socket);
  } finally {
    await stopChild(child, 5000);
  }
}

async function waitForSocket(path: string, child: ChildProcess): Promise<void> {
  const patience = new Patience(CONTAINERD_PATIENCE_MS, () => isBusy(child.pid ?? 0));
  while (!patience.isOver() && child.exitCode === null) {
    if (await answersAt(path)) return;
    await delay(50);
  }
  throw new KubernetesError("IMAGE_FAILED", "containerd did not start to import the images", {
    details: { path },
  });
}

/** Whether something listens at a unix socket. */
export function answersAt(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
    socket.once("connect", () => socket.destroy());
  });
}
