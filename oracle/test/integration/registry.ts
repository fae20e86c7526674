import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFile, copyFile, cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { clusterStatus } from "@dekuper/kubernetes";
import type { RegistryLogin } from "@dekuper/protocol";
import { writeBusyboxLayer } from "../../../devnet/kubernetes/src/images/busybox-layer.ts";
import { writeOciArchive } from "../../../devnet/kubernetes/src/images/oci-archive.ts";
import { clusterLayout } from "../../../devnet/kubernetes/src/layout.ts";
import { inNetworkNamespace } from "../../../devnet/kubernetes/src/network/network.ts";

export const REGISTRY = "registry.example.org:5000";
const NAME = "private";
const CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt";
const LOGIN: RegistryLogin = { username: "me", password: "a secret" };
/** That login, as `htpasswd -B` writes it. */
const HTPASSWD = "me:$2b$04$abcdefghijklmnopqrstuuptX35pdqP/yflhzg5TSsMy0N7LlPqh2\n";

export interface TestRegistry {
  /** The private image by digest. It contains busybox. */
  readonly image: string;
  readonly login: RegistryLogin;
  readonly certificate: string;
  close(): Promise<void>;
}

/** Starts Debian's docker-registry with the image `private:1`. Only the cluster knows its name and trusts its certificate. */
export async function openRegistry(stateDir: string): Promise<TestRegistry> {
  // No program outside the cluster sees the kubelet's mounts.
  const pid = (await clusterStatus(stateDir)).components.find(({ name }) => name === "kubelet")?.pid;
  const dir = await mkdtemp(join(stateDir, "registry-"));
  const path = (name: string) => join(dir, name);
  const names = ["-subj", "/CN=test", "-addext", "subjectAltName=DNS:registry.example.org"];
  const request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", ...names];
  execFileSync("openssl", [...request, "-keyout", path("key"), "-out", path("certificate")], {
    stdio: "pipe",
  });
  await writeFile(path("htpasswd"), HTPASSWD);
  const digest = await storeImage(dir);

  await copyFile("/etc/hosts", path("hosts"));
  await appendFile(path("hosts"), "\n127.0.0.1 registry.example.org\n");
  await copyFile(CERTIFICATES, path("trusted"));
  await appendFile(path("trusted"), await readFile(path("certificate")));
  const binds = `mount --bind ${path("hosts")} /etc/hosts && mount --bind ${path("trusted")} ${CERTIFICATES}`;
  execFileSync("nsenter", [`--mount=/proc/${pid}/ns/mnt`, "--", "sh", "-c", binds]);

  const settings = {
    version: 0.1,
    storage: { filesystem: { rootdirectory: path("storage") } },
    auth: { htpasswd: { realm: "test", path: path("htpasswd") } },
    http: { addr: "0.0.0.0:5000", tls: { certificate: path("certificate"), key: path("key") } },
  };
  await writeFile(path("settings.yml"), JSON.stringify(settings)); // JSON is YAML
  const command = ["docker-registry", "serve", path("settings.yml")];
  const [program = "", ...args] = inNetworkNamespace(clusterLayout(stateDir).netnsPath, command);
  const server = spawn(program, args, { stdio: ["ignore", "ignore", "pipe"] });
  const ended = once(server, "exit");
  const lines = createInterface({ input: server.stderr });
  for await (const line of lines) if (line.includes("listening on")) break;
  if (server.exitCode !== null) throw new Error("docker-registry does not start");
  server.stderr.resume();
  return {
    image: `${REGISTRY}/${NAME}@${digest}`,
    login: LOGIN,
    certificate: await readFile(path("certificate"), "utf8"),
    close: async () => {
      server.kill();
      await ended;
      await rm(dir, { recursive: true });
    },
  };
}

/** Writes an image into the registry's storage, as a push does. Returns its digest. */
async function storeImage(dir: string): Promise<string> {
  const layerFile = join(dir, "layer.tar");
  const output = join(dir, "image.tar");
  await writeBusyboxLayer(layerFile);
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
