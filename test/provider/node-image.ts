/** Builds what deploy/node.Containerfile does, without Docker. This machine's Node stands in for the base image. */
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ClusterImage } from "@dekuper/kubernetes";
import { writeOciArchive } from "../../devnet/kubernetes/src/images/oci-archive.ts";
import { runCommand } from "../../devnet/kubernetes/src/machine/command.ts";
import { root } from "../lib/run-suite.ts";

const containerfile = readFileSync(join(root, "deploy", "node.Containerfile"), "utf8");
const argumentOf = (instruction: string) =>
  new RegExp(`^${instruction} (.*)$`, "m").exec(containerfile)?.[1] ?? "";

/** Returns an image for each version. They differ in their digest only. */
export async function buildNodeImages(folder: string, versions: readonly string[]): Promise<ClusterImage[]> {
  const arch = process.arch === "x64" ? "amd64" : process.arch;
  await runCommand(process.execPath, [join(root, "scripts", "stage.ts"), "--to", folder, "--arch", arch]);
  const [files, layerFile] = [join(folder, "node"), join(folder, "layer.tar")];
  const libraries = (await runCommand("ldd", [process.execPath])).match(/\/\S+/g) ?? [];
  const base = [
    ...[...libraries, "/usr/bin/env"].map((path) => [path, path]),
    [process.execPath, "/usr/local/bin/node"],
  ];
  for (const [from = "", to = ""] of base) {
    mkdirSync(dirname(join(files, to)), { recursive: true });
    copyFileSync(from, join(files, to));
  }
  await runCommand("tar", ["-cf", layerFile, "-C", files, "."]);
  const images: ClusterImage[] = [];
  for (const version of versions) {
    const config = {
      Env: ["PATH=/usr/local/bin:/usr/bin", `VERSION=${version}`],
      ...{
        User: argumentOf("USER"),
        WorkingDir: argumentOf("WORKDIR"),
        Entrypoint: JSON.parse(argumentOf("ENTRYPOINT")),
      },
    };
    const [tar, tag] = [join(folder, `${version}.tar`), `localhost/node:${version}`];
    const digest = await writeOciArchive({ layerFile, config, tag, output: tar });
    images.push({ name: "node", tar, tag, reference: `localhost/node@${digest}` });
  }
  return images;
}
