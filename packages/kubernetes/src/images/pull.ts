/**
 * Pulls a lab's images when a cluster starts and when they change, so that no pod ever depends on the founder's machine. containerd's client fetches
 * them from the host's network, where the registry's name resolves as it does for the daemon.
 */
import { X509Certificate } from "node:crypto";
import { globSync, mkdirSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { writeFileAtomically } from "../../../protocol/src/node/host/index.ts";
import { KubernetesError } from "../errors.ts";
import type { ClusterLayout } from "../layout.ts";
import { type ClusterImage, type ImageRegistry, readJson } from "../settings.ts";
import { type Ctr, ctrOf, discardLayers, PINNED_LABEL, pinImage } from "./ctr.ts";
import { digestOf } from "./oci-archive.ts";

/** The folder in which a workstation's containerd looks up each registry. Changes need no restart. */
export const hostsDirOf = ({ configDir }: Pick<ClusterLayout, "configDir">): string =>
  join(configDir, "certs.d");

export const registryHostOf = ({ host, images }: ImageRegistry): string =>
  host ?? /^(\w[\w.:-]*)\//.exec(Object.values(images)[0] ?? "")?.[1] ?? "";

/** Writes containerd's configuration for the registry into a `certs.d` folder, and returns the new subfolder. */
export function writeRegistryHosts(hostsDir: string, registry: ImageRegistry): string {
  const { url, certificate } = registry;
  const [name, x509] = [new URL(url).hostname.replace(/^\[|\]$/g, ""), new X509Certificate(certificate)];
  // A lab keeps its certificate when it moves, and containerd cannot pin one. It sends no login, and checks each byte by digest.
  const isUnchecked = (isIP(name) ? x509.checkIP(name) : x509.checkHost(name)) === undefined;
  return writeHostsFile(join(hostsDir, registryHostOf(registry)), { url, ca: certificate, isUnchecked });
}

/** Writes the `hosts.toml` of one registry into its folder, and returns that. `ca` is trusted beside the system's authorities. */
export function writeHostsFile(
  folder: string,
  {
    url,
    ca,
    isUnchecked,
  }: { readonly url: string; readonly ca?: string | undefined; readonly isUnchecked?: boolean },
): string {
  const write = (name: string, text: string): void =>
    writeFileAtomically(join(folder, name), text, { mode: 0o644, flush: false });
  // containerd would try TLS first on a plain registry that has an authority.
  const trust = ca === undefined || url.startsWith("http:") ? "" : 'ca = "ca.crt"\n';
  mkdirSync(folder, { recursive: true });
  if (ca !== undefined) write("ca.crt", ca);
  write(
    "hosts.toml",
    `server = ${JSON.stringify(url)}\ncapabilities = ["pull", "resolve"]\n${isUnchecked ? "skip_verify = true\n" : trust}`,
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

/** Pulls the images that containerd lacks by digest, and leaves those that they replace to the kubelet's garbage collection. Throws `IMAGE_FAILED`. */
export async function pullImages(
  registry: ImageRegistry,
  binDir: string,
  { containerdSocket, configDir }: Pick<ClusterLayout, "containerdSocket" | "configDir">,
  signal?: AbortSignal,
): Promise<void> {
  const ctr = ctrOf(binDir, containerdSocket);
  const hostsDir = hostsDirOf({ configDir });
  writeRegistryHosts(hostsDir, registry);
  const list = async (...filters: string[]): Promise<string[]> =>
    (await ctr(["images", "list", "--quiet", ...filters])).split("\n");
  // An image has its name before it is unpacked, so only the label shows that a pull has finished.
  const finished = await list(`labels."${PINNED_LABEL.name}"==${PINNED_LABEL.value}`);
  const imported = (await list()).filter((name) => name.startsWith("localhost/"));
  for (const [name, reference] of Object.entries(registry.images)) {
    if (finished.includes(reference)) continue;
    const same = imported.find((other) => digestOf(other) === digestOf(reference));
    if (same === undefined) await pull(ctr, reference, hostsDir, signal).catch(pullFailed(name, registry));
    else await ctr(["images", "tag", "--force", same, reference]);
    await pinImage(ctr, reference);
  }
  const current = Object.values(registry.images);
  for (const reference of finished)
    if (reference.startsWith(`${registryHostOf(registry)}/`) && !current.includes(reference))
      await ctr(["images", "label", reference, `${PINNED_LABEL.name}=`]);
}

/** Pulls one of the lab's images, such as a former one, unless containerd has it. */
export async function pullIfMissing(
  reference: string,
  binDir: string,
  layout: Pick<ClusterLayout, "containerdSocket" | "configDir">,
  signal?: AbortSignal,
): Promise<void> {
  const ctr = ctrOf(binDir, layout.containerdSocket);
  const present = (await ctr(["images", "list", "--quiet"])).split("\n");
  if (!present.includes(reference)) await pull(ctr, reference, hostsDirOf(layout), signal);
}

async function pull(ctr: Ctr, reference: string, hostsDir: string, signal?: AbortSignal): Promise<void> {
  const flags = ["--local", "--snapshotter", "overlayfs", "--hosts-dir", hostsDir, "--sync-fs"];
  await ctr(["images", "pull", ...flags, "--", reference], {
    env: { ...process.env, NO_PROXY: "*", no_proxy: "*" },
    endsWithUs: true,
    signal,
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
