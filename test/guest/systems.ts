/** Installs Debian into a folder of the cache, with its own kernel, AppArmor profiles and systemd. Nothing in it is Dekuper's. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type CacheOptions, makeOnce } from "../../packages/kubernetes/src/build/make-once.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { tellEachSecond } from "../../packages/kubernetes/src/progress.ts";
import { debianMirror } from "../../packages/kubernetes/src/tools/debian.ts";

export type Debian = 12 | 13;

const listed = (path: string): string[] =>
  readFileSync(new URL(path, import.meta.url), "utf8").match(/^[^#\s]+/gm) ?? [];

/** A guest reaches no archive, so it also gets what set-up would install, and Debian 13 what `market create` would. */
const COMMON = [
  "linux-image-amd64 initramfs-tools systemd systemd-sysv libpam-systemd dbus udev kmod apparmor",
  "openssh-server sudo git curl procps",
  ...listed("../../packages/kubernetes/debian-packages.txt"),
];

const SYSTEMS = {
  12: { suite: "bookworm", packages: COMMON },
  13: {
    suite: "trixie",
    packages: [
      ...COMMON,
      ...listed("../../lab/src/images/debian-packages.txt"),
      "systemd-resolved ufw docker.io",
    ],
  },
} as const;

/** The initramfs needs only the modules of QEMU's disk. */
const INITRAMFS = `mkdir -p "$1/etc/initramfs-tools/conf.d" && cd "$1/etc/initramfs-tools" &&
  echo MODULES=list > conf.d/guest && printf '%s\\n' virtio_pci virtio_blk crc32c_generic ext4 > modules`;

export const aptSourceOf = (suite: string): string =>
  `deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] ${debianMirror()} ${suite} main`;

/** Returns the system's root folder. */
export async function ensureSystem(debian: Debian, options: CacheOptions): Promise<string> {
  const { suite, packages } = SYSTEMS[debian];
  const args = [
    "--variant=apt",
    "--mode=root",
    "--dpkgopt=force-unsafe-io",
    ...["doc", "man", "locale"].map((name) => `--dpkgopt=path-exclude=/usr/share/${name}/*`),
    `--include=${packages.join(" ")}`,
    `--essential-hook=${INITRAMFS}`,
    suite,
  ];
  const key = createHash("sha256").update(JSON.stringify(args)).digest("hex").slice(0, 12);
  const folder = join(options.cacheDir, "guests", `${suite}-${key}`);
  return makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, (draft, tell) =>
    tellEachSecond(
      tell,
      (seconds) => `installing Debian ${debian}, ${Math.round(seconds)} s`,
      async () =>
        void (await runCommand("mmdebstrap", [...args, draft, aptSourceOf(suite)], {
          endsWholeWithUs: true,
        })),
    ),
  );
}
