/** Writes a guest's disk: Debian, this clone in /opt/dekuper, Node, Go, and the parts of root's cache that spare it all builds. */

import { execFileSync } from "node:child_process";
import {
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { defaultCacheDir, prepareCluster, type TaskImageName } from "@dekuper/kubernetes";
import { shellQuote } from "@dekuper/protocol";
import { findExecutable, runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ROUTER } from "../lab/lan.ts";
import { root } from "../lib/run-suite.ts";
import { type Debian, ensureSystem } from "./systems.ts";

export const CLONE = "/opt/dekuper";
export const ADDRESS = "192.168.77.11";

export interface DiskOptions {
  readonly debian: Debian;
  /** The images that the cache has, beside those of every cluster. */
  readonly images: readonly TaskImageName[];
}

const STAMP = "cli/dist/stamp.json";

/** These would only use the processor. A test starts Docker itself if it needs it. */
const MASKED = [
  "apt-daily.timer",
  "apt-daily-upgrade.timer",
  "e2scrub_reap.service",
  "getty.target",
  "user@.service",
];
const DISABLED = ["multi-user.target.wants/docker.service", "multi-user.target.wants/containerd.service"];

/** A kubelet ends unless it finds a clock speed. Pods can mount their own /proc only while an uncovered one exists. */
const CPUINFO_UNIT = `[Unit]
ConditionVirtualization=uml
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=sh -ec 'mount --mkdir -t proc proc /run/proc; (cat /proc/cpuinfo; echo "cpu MHz : 2000.000") > /run/cpuinfo; mount --bind /run/cpuinfo /proc/cpuinfo'
[Install]
WantedBy=sysinit.target
`;

/** Writes `disk` into the folder, and `key`, with which root and `owner` log in. Returns the system's root folder. */
export async function writeDisk(folder: string, { debian, images }: DiskOptions): Promise<string> {
  await bundleCommand(undefined);
  const system = await ensureSystem(debian, { cacheDir: defaultCacheDir() });
  const [upper, merged] = [join(folder, "upper"), join(folder, "root")];
  await runCommand("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(folder, "key")]);
  writeSettings(upper, debian, readFileSync(join(folder, "key.pub"), "utf8"));
  const copies = [...programs(), [root, CLONE], ...(await cachedPaths(images)).map((path) => [path, path])];
  writeFileSync(join(folder, "stamp"), bundleStamp());
  const script = [
    `mkdir work root && mount -t overlay -o lowerdir=${shellQuote(system)},upperdir=upper,workdir=work guest root`,
    "chroot root useradd --create-home --shell /bin/bash owner",
    "chroot root systemctl --quiet --root=/ enable systemd-networkd cpuinfo",
    `chroot root systemctl --quiet --root=/ mask ${MASKED.join(" ")}`,
    `cd root/etc/systemd/system && rm -f ${DISABLED.join(" ")}`,
    ...copies.map(
      ([from = "", to]) => `mount --mkdir --bind -o ro ${shellQuote(from)} ${shellQuote(merged + to)}`,
    ),
    `mount --bind ${shellQuote(join(folder, "stamp"))} ${shellQuote(join(merged, CLONE, STAMP))}`,
    // The disk is sparse. A workstation wants 15 GiB free.
    `mke2fs -q -t ext4 -N 600000 -E lazy_itable_init=0 -d ${shellQuote(merged)} ${shellQuote(join(folder, "disk"))} 40G`,
  ];
  await runCommand("sh", ["-ec", script.join("\n")], { cwd: folder, endsWholeWithUs: true });
  return system;
}

function writeSettings(upper: string, debian: Debian, publicKey: string): void {
  const cacheHome = `XDG_CACHE_HOME=${dirname(defaultCacheDir())}`;
  const files = {
    "etc/hostname": "gpu1\n",
    "etc/hosts": "127.0.0.1 localhost\n127.0.1.1 gpu1.example.org gpu1\n",
    "etc/systemd/network/lan.network": `[Match]\nName=vec0 en*\n[Network]\nAddress=${ADDRESS}/24\nGateway=${ROUTER}\nDNS=${ROUTER}\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n`,
    "etc/ssh/keys": publicKey,
    "etc/ssh/sshd_config.d/guest.conf": `AuthorizedKeysFile /etc/ssh/keys\nMatch User root\nSetEnv ${cacheHome}\n`,
    "etc/sudoers.d/owner": "owner ALL=(ALL) NOPASSWD: ALL\nDefaults env_file=/etc/sudo.env\n",
    // One processor must hold a task of one vCPU beside its agent.
    "etc/sudo.env": `${cacheHome}\nDEKUPER_ORACLE_CPU_REQUEST_SHARE=0.25\n`,
    "etc/systemd/system/cpuinfo.service": CPUINFO_UNIT,
    // Debian 12 gets the link that resolvconf would make.
    ...(debian === 12 && {
      "etc/tmpfiles.d/resolver.conf": `f /run/resolv.conf 644 - - - nameserver ${ROUTER}\n`,
    }),
  };
  const links = {
    "etc/resolv.conf": debian === 12 ? "/run/resolv.conf" : "/run/systemd/resolve/stub-resolv.conf",
    "usr/local/bin/dekuper": `${CLONE}/cli/bin/dekuper.mjs`,
    "usr/local/bin/go": "/usr/local/go/bin/go",
    "usr/local/bin/node": "/usr/local/node/node",
    "usr/local/bin/npm": "/usr/local/npm/bin/npm-cli.js",
  };
  for (const path of Object.keys({ ...files, ...links }))
    mkdirSync(dirname(join(upper, path)), { recursive: true });
  for (const [path, text] of Object.entries(files)) writeFileSync(join(upper, path), text);
  for (const [path, target] of Object.entries(links)) symlinkSync(target, join(upper, path));
}

/** Keeps the command's bundle fresh, although mke2fs copies only whole seconds. Bundling would take a guest minutes. */
function bundleStamp(): string {
  const stamp: Record<string, number> = JSON.parse(readFileSync(join(root, STAMP), "utf8"));
  return JSON.stringify(stamp, (path, ms) => (path ? ms - (ms % 1_000) : ms));
}

/** The cache's names depend on the versions of Node and Go. */
function programs(): (readonly [from: string, to: string])[] {
  const npm = realpathSync(findExecutable(["npm"], process.env) ?? "npm");
  return [
    [dirname(process.execPath), "/usr/local/node"],
    [dirname(dirname(npm)), "/usr/local/npm"],
    [execFileSync("go", ["env", "GOROOT"], { encoding: "utf8" }).trim(), "/usr/local/go"],
  ];
}

/** Prepares a local market's cluster with these images, and a workstation's with busybox. Call it while the Internet is in reach. */
export async function prepareGuestClusters(images: readonly TaskImageName[]) {
  const cacheDir = defaultCacheDir();
  return [
    await prepareCluster({ cacheDir, images }),
    await prepareCluster({ cacheDir, images: ["busybox"], distribution: "source" }),
  ];
}

/** They keep their paths, which the cache records. */
async function cachedPaths(images: readonly TaskImageName[]): Promise<string[]> {
  const cacheDir = defaultCacheDir();
  const clusters = await prepareGuestClusters(images);
  const programs = globSync(["kubernetes/{binaries,conda}", "tools/{busybox,containerd}-*/"], {
    cwd: cacheDir,
  });
  return [
    ...programs.map((path) => join(cacheDir, path)).filter((path) => existsSync(`${path}/.`)),
    ...new Set(clusters.flatMap((one) => [...one.images.map(({ tar }) => dirname(tar)), one.imageStore])),
  ];
}
