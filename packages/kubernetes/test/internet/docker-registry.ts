/** Debian's docker-registry with TLS, under a name that only chosen processes know. All its files lie in one folder. */

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { installRegistry } from "../../../../test/provider/programs.ts";
import { endingWithUs } from "../../src/machine/command.ts";
import { inNetworkNamespace } from "../../src/network/network.ts";
import { clusterStatus } from "../../src/status.ts";

export const REGISTRY_NAME = "registry.example.org";
export const LOGIN = { username: "me", password: "a secret" } as const;
/** That login, as `htpasswd -B` writes it. */
const HTPASSWD = "me:$2b$04$abcdefghijklmnopqrstuuptX35pdqP/yflhzg5TSsMy0N7LlPqh2\n";
const CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt";

/** Makes the registry's key. Returns its certificate. */
export function prepareRegistry(dir: string, hosts: readonly string[] = [REGISTRY_NAME]): string {
  const names = ["-subj", "/CN=test", "-addext", `subjectAltName=${hosts.map((host) => `DNS:${host}`)}`];
  const request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", ...names];
  execFileSync("openssl", [...request, "-keyout", "key", "-out", "certificate"], { cwd: dir, stdio: "pipe" });
  const certificate = readFileSync(join(dir, "certificate"), "utf8");
  writeFileSync(join(dir, "htpasswd"), HTPASSWD);
  writeFileSync(join(dir, "trusted"), readFileSync(CERTIFICATES, "utf8") + certificate);
  return certificate;
}

/** The registry's IP address, or that of each name in its certificate. */
type Addresses = string | Readonly<Record<string, string>>;

/** Returns a shell line after which a mount namespace finds the registry, and trusts it. */
export function mountsOf(dir: string, addresses: Addresses): string {
  const named = typeof addresses === "string" ? { [REGISTRY_NAME]: addresses } : addresses;
  const hosts = join(dir, `hosts-${Object.values(named).join("-")}`);
  const lines = Object.entries(named).map(([name, address]) => `${address} ${name}\n`);
  writeFileSync(hosts, `${readFileSync("/etc/hosts", "utf8")}\n${lines.join("")}`);
  return `mount --bind ${hosts} /etc/hosts && mount --bind ${join(dir, "trusted")} ${CERTIFICATES}`;
}

/** Does that for a cluster. No program outside the cluster sees the kubelet's mounts. */
export async function introduceRegistry(stateDir: string, dir: string, addresses: Addresses): Promise<void> {
  const pid = (await clusterStatus(stateDir)).components.find(({ name }) => name === "kubelet")?.pid;
  execFileSync("nsenter", [`--mount=/proc/${pid}/ns/mnt`, "--", "sh", "-c", mountsOf(dir, addresses)]);
}

/** Serves the folder's `storage` at `HOST:PORT`. Unless it is public, every request needs the login. Returns a function that stops it. */
export async function serveRegistry(
  dir: string,
  { addr, isPublic = false, netnsPath }: { addr: string; isPublic?: boolean; netnsPath?: string },
): Promise<() => Promise<void>> {
  const path = (name: string) => join(dir, name);
  const settings = {
    version: 0.1,
    storage: { filesystem: { rootdirectory: path("storage") } },
    ...(!isPublic && { auth: { htpasswd: { realm: "test", path: path("htpasswd") } } }),
    http: { addr, tls: { certificate: path("certificate"), key: path("key") } },
  };
  writeFileSync(path("settings.yml"), JSON.stringify(settings)); // JSON is YAML
  const command = endingWithUs([await installRegistry(), "serve", path("settings.yml")]);
  const [program = "", ...args] = netnsPath === undefined ? command : inNetworkNamespace(netnsPath, command);
  const server = spawn(program, args, { stdio: ["ignore", "ignore", "pipe"] });
  const ended = once(server, "exit");
  let said = "";
  for await (said of createInterface({ input: server.stderr })) if (said.includes("listening on")) break;
  if (!said.includes("listening on")) throw new Error(`docker-registry does not start: ${said}`);
  server.stderr.resume();
  return async () => {
    server.kill();
    await ended;
  };
}
