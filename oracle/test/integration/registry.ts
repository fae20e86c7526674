import { execFileSync } from "node:child_process";
import { cp, mkdir, mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { RegistryLogin } from "@dekuper/protocol";
import { ensureBusybox, writeBusyboxLayer } from "../../../packages/kubernetes/src/images/busybox-layer.ts";
import { writeOciArchive } from "../../../packages/kubernetes/src/images/oci-archive.ts";
import { clusterLayout, defaultCacheDir } from "../../../packages/kubernetes/src/layout.ts";
import {
  introduceRegistry,
  LOGIN,
  prepareRegistry,
  REGISTRY_NAME,
  serveRegistry,
} from "../../../packages/kubernetes/test/internet/docker-registry.ts";

export const REGISTRY = `${REGISTRY_NAME}:5000`;
const NAME = "private";

export interface TestRegistry {
  /** The private image by digest. It contains busybox. */
  readonly image: string;
  readonly login: RegistryLogin;
  readonly certificate: string;
  close(): Promise<void>;
}

/** Starts Debian's docker-registry with the image `private:1`. Only the cluster knows its name and trusts its certificate. */
export async function openRegistry(stateDir: string): Promise<TestRegistry> {
  const dir = await mkdtemp(join(stateDir, "registry-"));
  const certificate = prepareRegistry(dir);
  const digest = await storeImage(dir);
  await introduceRegistry(stateDir, dir, "127.0.0.1");
  const stop = await serveRegistry(dir, {
    addr: "0.0.0.0:5000",
    netnsPath: clusterLayout(stateDir).netnsPath,
  });
  return {
    image: `${REGISTRY}/${NAME}@${digest}`,
    login: LOGIN,
    certificate,
    close: async () => {
      await stop();
      await rm(dir, { recursive: true });
    },
  };
}

/** Writes an image into the registry's storage, as a push does. Returns its digest. */
async function storeImage(dir: string): Promise<string> {
  const layerFile = join(dir, "layer.tar");
  const output = join(dir, "image.tar");
  await writeBusyboxLayer(await ensureBusybox(defaultCacheDir(), () => undefined), layerFile);
  // The variable makes it another image than the one that the cluster has.
  const config = { Env: ["PATH=/bin", "PRIVATE=yes"] };
  const digest = await writeOciArchive({ layerFile, config, tag: "private:1", output });
  execFileSync("tar", ["-xf", output, "-C", dir, "blobs"]);
  const blobs = join(dir, "blobs/sha256");
  const root = join(dir, "storage/docker/registry/v2");
  for (const hex of await readdir(blobs)) {
    const data = join(root, "blobs/sha256", hex.slice(0, 2), hex);
    await mkdir(data, { recursive: true });
    await cp(join(blobs, hex), join(data, "data"));
    const kind = `sha256:${hex}` === digest ? "_manifests/revisions" : "_layers";
    const link = join(root, "repositories", NAME, kind, "sha256", hex);
    await mkdir(link, { recursive: true });
    await writeFile(join(link, "link"), `sha256:${hex}`);
  }
  const manifests = join(root, "repositories", NAME, "_manifests");
  await cp(
    join(manifests, "revisions", ...digest.split(":"), "link"),
    join(manifests, "tags/1/current/link"),
  );
  return digest;
}
