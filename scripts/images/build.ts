/** Says what the two images hold, and builds them and the chart. The same files give the same digests. */
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { AGENT_CONFIG } from "../../packages/kubernetes/src/images/agent-layer.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import type { Oci } from "./oci.ts";
import { type Architecture, writeSystem } from "./system.ts";

const NODE_CONFIG = {
  Env: ["PATH=/usr/local/bin:/usr/bin"],
  User: "1000:1000",
  // Commands look for dekuper-node/node.yaml.
  WorkingDir: "/etc",
  Entrypoint: ["dekuper"],
};

type Platforms = readonly { readonly architecture: Architecture; readonly layers: readonly string[] }[];
export type Layers = Readonly<Record<"node" | "agent", Platforms>>;

export interface Image {
  readonly tag: string;
  /** By digest. */
  readonly reference: string;
}

const script = (name: string, ...args: string[]) =>
  runCommand(process.execPath, [join(import.meta.dirname, "..", name), ...args]);

/** Packs these entries of a folder without the times and owners of this machine. Returns the file. */
async function packed(file: string, folder: string, entry = "."): Promise<string> {
  const same = ["--sort=name", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner", "--mode=a+rX"];
  await runCommand("tar", ["--create", "--auto-compress", ...same, "--file", file, "-C", folder, entry]);
  return file;
}

/** Writes the layers of both images into a folder. */
export async function writeLayers(
  scratch: string,
  architectures: readonly Architecture[],
  tell: (step: string) => void = () => undefined,
): Promise<Layers> {
  const at = (...names: string[]) => join(scratch, ...names);
  const systems = new Map<Architecture, string>();
  for (const name of architectures) {
    tell(`Fetching Debian's libraries and Node for ${name}.`);
    await writeSystem(name, at(name), at(`downloads-${name}`));
    systems.set(name, await packed(at(`system-${name}.tgz`), at(name)));
  }
  tell("Compiling the daemon, the command and the pod agent.");
  await script("stage.ts", "--to", at("stage"), ...architectures.flatMap((name) => ["--arch", name]));
  // The system's layer has the addon of each architecture.
  await rm(at("stage/node/opt/dekuper/node_modules/@node-datachannel"), { recursive: true, force: true });
  const own = await packed(at("dekuper.tgz"), at("stage/node"));
  const agent = architectures.map(async (architecture) => ({
    architecture,
    layers: [await packed(at(`agent-${architecture}.tgz`), at("stage/agent", architecture))],
  }));
  return {
    node: [...systems].map(([architecture, system]) => ({ architecture, layers: [system, own] })),
    agent: await Promise.all(agent),
  };
}

/** Writes both images into an OCI layout, as `PREFIX/node` and `PREFIX/agent`. */
export async function writeImages(
  oci: Oci,
  layers: Layers,
  { layout, prefix, version }: Readonly<Record<"layout" | "prefix" | "version", string>>,
): Promise<Record<keyof Layers, Image>> {
  const add = async (name: keyof Layers, config: object): Promise<Image> => {
    const recipe = { repository: `${prefix}/${name}`, version, config, platforms: layers[name] };
    return JSON.parse(await oci(["add", layout], recipe));
  };
  return {
    node: await add("node", { ...NODE_CONFIG, Labels: { "org.opencontainers.image.version": version } }),
    agent: await add("agent", AGENT_CONFIG),
  };
}

/** Writes a layout as an archive that containerd imports. */
export async function writeArchive(layout: string, file: string): Promise<void> {
  await packed(file, layout);
}

/** Writes the chart with these images as its defaults, as `helm package` does. Returns what its Chart.yaml says. */
export async function writeChart(
  file: string,
  { node, agent }: Record<keyof Layers, Image>,
  { scratch, version }: Readonly<Record<"scratch" | "version", string>>,
): Promise<object> {
  const parent = join(scratch, "chart");
  await mkdir(parent);
  await script("chart.ts", join(parent, "dekuper"), node.reference, agent.reference);
  const path = join(parent, "dekuper", "Chart.yaml");
  const metadata = { ...parse(await readFile(path, "utf8")), version, appVersion: version };
  await writeFile(path, stringify(metadata));
  await packed(file, parent, "dekuper");
  return metadata;
}
