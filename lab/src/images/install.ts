import { createHash } from "node:crypto";
import { createWriteStream, existsSync } from "node:fs";
import { mkdir, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { pipeline } from "node:stream/promises";
import { type ClusterImage, ensureImage, type ImageName, KubernetesError } from "@dekuper/kubernetes";
import { LAB_REGISTRY } from "@dekuper/protocol";
import { bundleCommand } from "@dekuper/provision/checkout";
import type { CacheOptions } from "../../../packages/kubernetes/src/build/make-once.ts";
import { digestOf, readBlobs } from "../../../packages/kubernetes/src/images/oci-archive.ts";
import { contentPath } from "./image-folder.ts";

/** torch comes first, because its build asks the most of the machine. */
export const LAB_IMAGES: readonly ImageName[] = ["torch", "busybox", "agent", "dekuper"];

export interface InstallImagesOptions extends CacheOptions {
  /** Default: all that a lab needs. */
  readonly names?: readonly ImageName[] | undefined;
}

/** Builds a lab's images, and copies them out of the cache into `folder`. Returns the network file's `images`. */
export async function installImages(
  folder: string,
  options: InstallImagesOptions,
): Promise<Record<string, string>> {
  const { names = LAB_IMAGES, onProgress, signal } = options;
  const references: Record<string, string> = {};
  for (const name of names) {
    if (name === "dekuper") {
      await bundleCommand(signal);
      await addImage(folder, await ensureImage("node", options), signal); // has the command's lower layer
    }
    const image = await ensureImage(name, options);
    onProgress?.(`storing the image ${name}`);
    references[name] = await addImage(folder, image, signal);
  }
  return references;
}

/** Unpacks an image's archive into `folder`, unless it is there. Returns its reference in the lab. */
export async function addImage(
  folder: string,
  { name, tar, reference }: ClusterImage,
  signal?: AbortSignal,
): Promise<string> {
  const digest = digestOf(reference);
  const manifest = contentPath(folder, "manifests", digest);
  try {
    if (!existsSync(manifest)) {
      for await (const blob of readBlobs(tar)) await writeBlob(folder, blob.digest, blob.content, signal);
      await mkdir(dirname(manifest), { recursive: true });
      await rename(contentPath(folder, "blobs", digest), manifest);
    }
  } catch (cause) {
    signal?.throwIfAborted();
    throw new KubernetesError(
      "IMAGE_FAILED",
      `the image ${name} could not be stored: ${(cause as Error).message}`,
      {
        cause,
        hint: `free some disk space, or delete ${dirname(tar)} to build the image again`,
      },
    );
  }
  return `${LAB_REGISTRY}/${name}@${digest}`;
}

async function writeBlob(
  folder: string,
  digest: string,
  content: AsyncIterable<Uint8Array>,
  signal: AbortSignal | undefined,
): Promise<void> {
  const path = contentPath(folder, "blobs", digest);
  const draft = `${path}.draft`;
  await mkdir(dirname(path), { recursive: true });
  try {
    await pipeline(verified(content, digest), createWriteStream(draft, { flush: true }), { signal });
    await rename(draft, path);
  } finally {
    await rm(draft, { force: true });
  }
}

async function* verified(content: AsyncIterable<Uint8Array>, digest: string): AsyncGenerator<Uint8Array> {
  const hash = createHash("sha256");
  for await (const chunk of content) {
    hash.update(chunk);
    yield chunk;
  }
  if (`sha256:${hash.digest("hex")}` !== digest) throw new Error("its archive is damaged");
}
