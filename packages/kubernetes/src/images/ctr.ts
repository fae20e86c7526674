/** Runs containerd's client on the kubelet's images. */
import { join } from "node:path";
import { type CommandOptions, runCommand } from "../machine/command.ts";
import { digestOf, type Layer } from "./oci-archive.ts";

export type Ctr = (args: readonly string[], options?: CommandOptions) => Promise<string>;

export const PINNED_LABEL = { name: "io.cri-containerd.pinned", value: "pinned" } as const;

export const ctrOf =
  (binDir: string, socket: string): Ctr =>
  (args, options) =>
    runCommand(join(binDir, "ctr"), ["--address", socket, "--namespace", "k8s.io", ...args], options);

/** Exempts an image from the kubelet's garbage collection. */
export async function pinImage(ctr: Ctr, reference: string): Promise<void> {
  await ctr(["images", "label", reference, `${PINNED_LABEL.name}=${PINNED_LABEL.value}`]);
}

/** Pods need only the unpacked snapshots. The blobs' files go at the next garbage collection, which `--sync` runs. */
export async function discardLayers(ctr: Ctr, reference: string): Promise<void> {
  const { layers }: { layers: Layer[] } = JSON.parse(await ctr(["content", "get", digestOf(reference)]));
  await ctr(["content", "delete", ...layers.map(({ digest }) => digest)]);
  await ctr(["leases", "delete", "--sync", (await ctr(["leases", "create"])).trim()]);
}
