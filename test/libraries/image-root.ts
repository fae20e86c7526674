/** Runs setups in the files of the local market's image. They use this machine's network, and so its real package indexes. */
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { defaultCacheDir, ensureImage } from "@dekuper/kubernetes";
import { freePort } from "../../devnet/market/src/ports.ts";
import { readArchive } from "../../packages/kubernetes/src/images/oci-archive.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";

const run = promisify(execFile);

/** Unpacks the image. Its one layer is the largest file of its archive. */
export async function unpackImage(): Promise<string> {
  const { tar } = await ensureImage("torch", { cacheDir: defaultCacheDir() });
  const root = scratchFolder();
  const archive = scratchFolder();
  const unpack = `tar -x && cd blobs/sha256 && tar -xf "$(ls -S | head -1)" -C "$0" && rm ./*`;
  await runCommand("sh", ["-ec", unpack, root], { cwd: archive, input: readArchive(tar) });
  return root;
}

/** Mounts exist only in this process's namespace, and writes go to a folder of their own. */
const ENTER = `
mkdir upper work root && chmod 755 upper && mount -t overlay overlay -o "lowerdir=$IMAGE,upperdir=upper,workdir=work" root
mkdir -p root/input root/home/user root/dekuper/cache/environment && mount --bind "$PROJECT" root/input && chown -R "$ID" root/dekuper root/input root/home/user
mount -t proc proc root/proc
for name in null zero random urandom; do rm -f "root/dev/$name"; touch "root/dev/$name"; mount --bind "/dev/$name" "root/dev/$name"; done
cp -L /etc/resolv.conf /etc/hosts root/etc/ && cp /etc/ssl/certs/ca-certificates.crt root/etc/ssl/certs/
install -m 644 script root/script
(cd root && rm -rf $WITHOUT)
exec chroot --userspec "$ID:$ID" root env -i -C /input "$@"`;

/** What the image and the daemon set. */
const VARIABLES = [
  "PATH=/usr/local/bin:/usr/bin:/bin",
  "HOME=/home/user",
  "DEKUPER_CACHES=environment",
  "PIP_BREAK_SYSTEM_PACKAGES=1",
  "PIP_ROOT_USER_ACTION=ignore",
  ...["SSL_CERT_FILE", "PIP_CERT", "REQUESTS_CA_BUNDLE"].map(
    (name) => `${name}=/etc/ssl/certs/ca-certificates.crt`,
  ),
];
const LACKING_ON_UBUNTU = ["usr/lib/python3*/ensurepip", "usr/bin/git", "usr/bin/curl"];
/** What PyTorch's images on Ubuntu lack, with or without uv, which a setup then takes seconds to install. */
export const WITHOUT = {
  tools: LACKING_ON_UBUNTU,
  toolsAndUv: [...LACKING_ON_UBUNTU, "usr/local/bin/uv", "usr/local/lib/*/*/uv*"],
} as const;

/** Runs a shell script in the project, as a user with this id, and `without` some of the image's files. Returns its log. */
export async function runInImage(
  image: string,
  project: string,
  id: number,
  script: string,
  without: readonly string[] = [],
): Promise<string> {
  const cwd = scratchFolder();
  const log = join(cwd, "log");
  writeFileSync(log, "");
  writeFileSync(join(cwd, "script"), script);
  const env = {
    PATH: process.env.PATH,
    IMAGE: image,
    PROJECT: project,
    ID: `${id}`,
    WITHOUT: without.join(" "),
  };
  const words = ["--mount", "--pid", "--kill-child", "sh", "-ec", `exec >log 2>&1${ENTER}`, "sh"];
  // Unlike pods, scripts that run side by side share their ports.
  const variables = [...VARIABLES, `PET_MASTER_PORT=${await freePort()}`];
  const failed = await run("unshare", [...words, ...variables, "sh", "-e", "/script"], { cwd, env }).then(
    () => false,
    () => true,
  );
  const text = readFileSync(log, "utf8");
  if (failed) throw new Error(`${script.slice(-500)}\nhas failed:\n${text.slice(-6000)}`);
  return text;
}
