/** What lies under Dekuper's files in the daemon's image: a few packages of Debian, and Node. There is no base image. */
import { existsSync, globSync } from "node:fs";
import { chmod, copyFile, cp, mkdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { openPrivateApt } from "../../packages/kubernetes/src/tools/private-apt.ts";

export const ARCHITECTURES = ["amd64", "arm64"] as const;
export type Architecture = (typeof ARCHITECTURES)[number];

const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";
/** Debian's two archives, by their label in apt, and where a machine without a mirror of its own finds them. */
const SOURCES = [
  { label: "Debian", suite: "trixie", usual: "http://ftp.debian.org/debian" },
  { label: "Debian-Security", suite: "trixie-security", usual: "http://security.debian.org/debian-security" },
];
/** Node's libraries, and what a task's script and `kubectl exec` expect. apt adds their dependencies. */
const PACKAGES = "base-files libatomic1 libstdc++6 ca-certificates dash coreutils grep sed tar gzip".split(
  " ",
);
const UNREAD = ["usr/share/{man,info,locale,lintian}", "usr/share/doc/*/!(copyright)", "usr/lib/*/gconv"];

const FILES = {
  "etc/passwd": "root:x:0:0::/root:/bin/sh\ndekuper:x:1000:1000::/tmp:/bin/sh\n",
  "etc/group": "root:x:0:\ndekuper:x:1000:\n",
  "etc/nsswitch.conf": "hosts: files dns\n",
};

/** Throws before the first long step if this machine cannot fetch Debian's packages. */
export function requireApt(): void {
  if (existsSync(KEYRING) && existsSync("/usr/bin/apt-get")) return;
  throw new DekuperError("PART_MISSING", `The images are built with apt and with ${KEYRING}.`, {
    hint: "On Ubuntu, run `apt-get install debian-archive-keyring`. On another system, push a tag to your fork on GitHub: its release workflow builds them.",
  });
}

/** Writes the files into the folder `to`. Runs no program of that architecture, and needs no root. */
export async function writeSystem(architecture: Architecture, to: string, scratch: string): Promise<void> {
  const put = async (path: string, content: string) => {
    await mkdir(dirname(join(to, path)), { recursive: true });
    await writeFile(join(to, path), content);
  };
  await mkdir(to, { recursive: true });
  for (const file of await downloadPackages(architecture, scratch)) {
    await runCommand("dpkg-deb", ["--extract", file, to]);
    // Scanners for vulnerabilities look there in images without dpkg.
    const name = basename(file).split("_")[0];
    await put(`var/lib/dpkg/status.d/${name}`, await runCommand("dpkg-deb", ["--field", file]));
  }
  for (const path of globSync(UNREAD, { cwd: to })) await rm(join(to, path), { recursive: true });
  // The packages' own scripts would make the next files.
  const authorities = globSync(join(to, "usr/share/ca-certificates/*/*.crt")).sort();
  const certificates = await Promise.all(authorities.map((file) => readFile(file, "utf8")));
  await put("etc/ssl/certs/ca-certificates.crt", certificates.join("\n"));
  for (const [path, content] of Object.entries(FILES)) await put(path, content);
  await symlink("mawk", join(to, "usr/bin/awk"));
  await chmod(join(to, "tmp"), 0o1777);
  await addNode(architecture, to, scratch);
}

/** Returns the files of the packages and of their dependencies. */
async function downloadPackages(architecture: Architecture, scratch: string): Promise<string[]> {
  const sources: string[] = [];
  for (const { label, suite, usual } of SOURCES) {
    const own = await runCommand("apt-get", ["indextargets", "--format", "$(REPO_URI)", `Label: ${label}`]);
    sources.push(`deb [signed-by=${KEYRING} target=Packages] ${own.split("\n")[0] || usual} ${suite} main`);
  }
  const apt = await openPrivateApt(scratch, { sources, architecture });
  await apt("install", "--download-only", ...PACKAGES);
  return globSync(join(scratch, "archives/*.deb")).sort();
}

/** Adds the Node that the command installs for itself, and the addon for WebRTC, of which npm installs only this machine's. */
async function addNode(architecture: Architecture, to: string, scratch: string): Promise<void> {
  const machine = `linux-${architecture === "amd64" ? "x64" : architecture}`;
  const launcher = new URL("../../packages/machine/newer-node.mjs", import.meta.url);
  const { BINARIES }: { BINARIES: Record<string, string[]> } = await import(launcher.href);
  const node = await download(BINARIES[machine]?.join("@") ?? "", join(scratch, "node"));
  for (const folder of ["usr/local/bin", "usr/share/doc/node"])
    await mkdir(join(to, folder), { recursive: true });
  await copyFile(join(node, "bin/node"), join(to, "usr/local/bin/node"));
  await copyFile(join(node, "LICENSE"), join(to, "usr/share/doc/node/copyright"));
  const addon = `@node-datachannel/${machine}-gnu`;
  const lock = JSON.parse(await readFile(new URL("../../package-lock.json", import.meta.url), "utf8"));
  const { version } = lock.packages[`node_modules/${addon}`];
  const files = await download(`${addon}@${version}`, join(scratch, "addon"));
  await cp(files, join(to, "opt/dekuper/node_modules", addon), { recursive: true });
}

/** Returns the folder with an npm package's files. */
async function download(spec: string, folder: string): Promise<string> {
  await mkdir(folder);
  const file = (await runCommand("npm", ["pack", spec, "--loglevel=error"], { cwd: folder })).trim();
  await runCommand("tar", ["--extract", "--file", file], { cwd: folder });
  return join(folder, "package");
}
