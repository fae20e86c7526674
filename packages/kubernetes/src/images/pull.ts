/**
 * Pulls a lab's images when a cluster starts, so that no pod ever depends on the founder's machine. containerd's client fetches
 * them from the host's network, where the registry's name resolves as it does for the daemon.
 */
import { globSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { KubernetesError } from "../errors.ts";
import type { ClusterLayout } from "../layout.ts";
import { type ClusterImage, type ImageRegistry, readJson } from "../settings.ts";
import { type Ctr, ctrOf, discardLayers, PINNED_LABEL, pinImage } from "./ctr.ts";
import { digestOf } from "./oci-archive.ts";

/** Writes containerd's configuration for the registry into a `certs.d` folder, and returns the new subfolder. */
export function writeRegistryHosts(hostsDir: string, { url, certificate, images }: ImageRegistry): string {
  const [, host = ""] = /^(\w[\w.:-]*)\//.exec(Object.values(images)[0] ?? "") ?? [];
  const folder = join(hostsDir, host);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "ca.crt"), certificate);
  writeFileSync(
    join(folder, "hosts.toml"),
    `server = ${JSON.stringify(url)}\ncapabilities = ["pull", "resolve"]\nca = "ca.crt"\n`,
  );
  return folder;
}

/** Returns the registry's task images that this machine has built itself, as the founder's has. They need no download. */
export function cachedImages(cacheDir: string, registry: ImageRegistry | undefined): ClusterImage[] {
  if (registry === undefined) return [];
  const root = join(cacheDir, "kubernetes", "images");
  const built = globSync("{busybox,torch}-*/image.json", { cwd: root }).flatMap(
    (file) => readJson<ClusterImage>(join(root, file)) ?? [],
  );
  return Object.values(registry.images).flatMap(
    (wanted) => built.find(({ reference }) => digestOf(reference) === digestOf(wanted)) ?? [],
  );
}

/** Pulls the images that containerd lacks by digest. Throws `IMAGE_FAILED`. */
export async function pullImages(
  registry: ImageRegistry,
  binDir: string,
  { containerdSocket, configDir }: Pick<ClusterLayout, "containerdSocket" | "configDir">,
): Promise<void> {
  const ctr = ctrOf(binDir, containerdSocket);
  const hostsDir = join(configDir, "certs.d");
  writeRegistryHosts(hostsDir, registry);
  const list = async (...filters: string[]): Promise<string[]> =>
    (await ctr(["images", "list", "--quiet", ...filters])).split("\n");
  // An image has its name before it is unpacked, so only the label shows that a pull has finished.
  const finished = await list(`labels."${PINNED_LABEL.name}"==${PINNED_LABEL.value}`);
  const imported = (await list()).filter((name) => name.startsWith("localhost/"));
  for (const [name, reference] of Object.entries(registry.images)) {
    if (finished.includes(reference)) continue;
    const same = imported.find((other) => digestOf(other) === digestOf(reference));
    if (same === undefined) await pull(ctr, reference, hostsDir).catch(pullFailed(name, registry));
    else await ctr(["images", "tag", "--force", same, reference]);
    await pinImage(ctr, reference);
  }
}

async function pull(ctr: Ctr, reference: string, hostsDir: string): Promise<void> {
  const flags = ["--local", "--snapshotter", "overlayfs", "--hosts-dir", hostsDir, "--sync-fs"];
  await ctr(["images", "pull", ...flags, "--", reference], {
    env: { ...process.env, NO_PROXY: "*", no_proxy: "*" },
    endsWithUs: true,
  });
  await discardLayers(ctr, reference);
}

function pullFailed(name: string, { url }: ImageRegistry): (cause: Error) => never {
  return (cause) => {
    const reason = cause.message
      .replace(/^[\s\S]*\bctr: /, "")
      .replace(/^failed to resolve reference "[^"]*": /, "")
      .replace(/^.*(?:Head|Get) "[^"]*": /, "");
    throw new KubernetesError("IMAGE_FAILED", `cannot pull the image ${name} from ${url}: ${reason}`, {
      cause,
      hint: "check that the founder's machine is running, that it has this machine's architecture, and that this disk has room",
    });
  };
}
