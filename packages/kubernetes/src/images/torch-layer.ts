import { hash } from "node:crypto";
import { linkSync, readFileSync, renameSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { type CacheOptions, makeOnce } from "../build/make-once.ts";
import { KubernetesError } from "../errors.ts";
import { findExecutable, runCommand } from "../machine/command.ts";
import type { Progress } from "../progress.ts";
import { STABLE_SUITE, withStableSource } from "../tools/debian.ts";

/** That of Debian 13, which has torch 2.6. */
export const PYTHON = "3.13";

/** Torch, MPI, the tools that a `setup` expects, and what the packages of torch/requirements.txt import. */
const PACKAGES = [
  "apt",
  "ca-certificates",
  "curl",
  "git",
  "rsync",
  "python-is-python3",
  "python3-pip",
  "python3-setuptools",
  "python3-venv",
  "python3-torch",
  "python3-torchvision", // the published wheel needs the CUDA libraries that Debian's torch lacks
  "libopenblas0-openmp", // or torch gets the reference BLAS, which is many times slower
  "openmpi-bin",
  "python3-jsonschema",
  "python3-msgpack",
  "python3-protobuf",
  "python3-safetensors",
  "python3-tqdm",
];

/** Commands that Debian or pip's `--target` leave out, and the module that each one runs. */
const COMMANDS = {
  accelerate: "accelerate.commands.accelerate_cli",
  hf: "huggingface_hub.cli.hf",
  ray: "ray.scripts.scripts",
  torchrun: "torch.distributed.run",
};

/** Files that no job needs: documentation, headers, test programs, and graphics drivers. */
const EXCLUDED = [
  "/usr/share/doc/*",
  "/usr/share/man/*",
  "/usr/share/locale/*",
  "/usr/share/info/*",
  "/usr/share/lintian/*",
  "/usr/share/gdal/*",
  "/usr/share/proj/*",
  "/usr/include/*",
  "/usr/lib/libtorch-test/*",
  "/usr/lib/*/dri/*",
  "/usr/lib/*/libLLVM*",
  "/usr/lib/*/libamd_comgr*",
  "/usr/lib/*/libamdhip64*",
  "/usr/lib/*/ucx/*rocm*",
  "/usr/lib/*/mfx/*",
  "/usr/lib/*.a",
  "/usr/lib/python3/dist-packages/torch/bin/*",
];

/** Needed, though the patterns above exclude it. */
const KEPT = ["/usr/lib/python3/dist-packages/torch/bin/torch_shm_manager"];

/**
 * Removed at the end. Package scripts need the first six while they install: Open MPI's package asks for ssh, but mpirun
 * starts its workers through the pod agent. The rest differs each time, and would change the image's digest.
 */
const REMOVED = [
  "usr/bin/ssh*",
  "usr/lib/openssh",
  "usr/share/X11",
  "usr/share/fonts",
  "usr/share/icons",
  "usr/share/mime",
  "etc/apt/sources.list",
  "var/cache/*",
  "var/lib/apt/lists/*",
  "var/log/*",
];

export const SITE = `usr/local/lib/python${PYTHON}/dist-packages`;

/** Parts of pip's packages that no job uses, or that name the machine which installed them. */
const REMOVED_OF_PIP = ["bin", "ray/jars", "ray/rllib", "ray/dashboard/client"];

/** The lines with which mmdebstrap begins a phase, and a name that fits into the line of progress. */
const PHASES = [
  [/^I: running apt-get update/, "downloading packages"],
  [/^I: extracting archives/, "installing Debian's base"],
  [/^I: installing remaining packages/, "installing Debian's packages"],
  [/^I: running --customize-hook/, "adding Python packages"],
] as const;

/** The options with which mmdebstrap packs a root, so that the same packages make the same layer. */
const TAR_OPTIONS = [
  "--sort=name",
  "--mtime=@0",
  "--clamp-mtime",
  "--numeric-owner",
  "--one-file-system",
  "--format=pax",
  "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime",
  "--xattrs",
];

/** The build can use only one core, and the first start waits for it. The compilers beside it can use all. */
const NICE = -10;

const fileOf = (name: string): string => fileURLToPath(new URL(`./torch/${name}`, import.meta.url));

/** Names all that goes into the layer. Packages of a stable Debian keep their versions. */
export function torchContents(): string {
  const files = ["requirements.txt", "sitecustomize.py", "adopt_packages.py"].map((name) =>
    readFileSync(fileOf(name), "utf8"),
  );
  // Leave out this checkout's path, which does not affect the image.
  const args = torchArguments("", "").map((argument) => argument.replaceAll(fileOf(""), ""));
  return [...args, ...files].join("\n");
}

/** The arguments of mmdebstrap that write a root with Python, torch, MPI, accelerate and Ray. */
export function torchArguments(source: string, output: string): string[] {
  const processor = process.arch === "arm64" ? "aarch64" : "x86_64";
  const pip = [
    `python3 -m pip install --quiet --target "$1/${SITE}" --requirement '${fileOf("requirements.txt")}'`,
    `--require-hashes --no-deps --no-compile --only-binary :all:`,
    `--python-version ${PYTHON} --platform manylinux2014_${processor} --platform manylinux_2_28_${processor}`,
  ].join(" ");
  const commands = Object.entries(COMMANDS).map(([name, module]) => {
    const file = `"$1/usr/local/bin/${name}"`;
    return `printf '#!/usr/bin/python3\\nfrom ${module} import main\\n\\nmain()\\n' > ${file} && chmod 755 ${file}`;
  });
  return [
    "--variant=essential",
    `--include=${PACKAGES.join(",")}`,
    ...EXCLUDED.map((pattern) => `--dpkgopt=path-exclude=${pattern}`),
    ...KEPT.map((pattern) => `--dpkgopt=path-include=${pattern}`),
    `--customize-hook=umask 022 && ${pip} && cd "$1/${SITE}" && mv bin/uv bin/uvx "$1/usr/local/bin" && rm -rf ${REMOVED_OF_PIP.join(" ")}`,
    `--customize-hook=cd "$1/${SITE}" && sed -i '/^\\.\\.\\//d' *.dist-info/RECORD`,
    `--customize-hook=umask 022 && chroot "$1" python3 - < '${fileOf("adopt_packages.py")}'`,
    `--customize-hook=chroot "$1" python3 -m compileall -q -j 0 /${SITE}`,
    ...commands.map((command) => `--customize-hook=${command}`),
    `--customize-hook=upload '${fileOf("sitecustomize.py")}' /etc/python${PYTHON}/sitecustomize.py`,
    `--customize-hook=cd "$1" && rm -rf ${REMOVED.join(" ")}`,
    STABLE_SUITE,
    output,
    source,
  ];
}

/** Returns the path of the layer in the cache, where it stays until its image is made. */
export async function ensureTorchLayer(options: CacheOptions): Promise<string> {
  const key = hash("sha256", torchContents()).slice(0, 12);
  const folder = join(options.cacheDir, "kubernetes", "images", `layer-${key}`);
  await makeOnce(
    folder,
    { ...options, lockFile: `${folder}.lock`, hidesWait: true },
    (draft, tell, scratch) => bootstrap(join(draft, "layer.tar"), scratch, tell, options.signal),
  );
  return join(folder, "layer.tar");
}

export async function writeTorchLayer(
  output: string,
  { cacheDir, onLine, scratch, signal }: CacheOptions & { onLine: Progress; scratch: string },
): Promise<void> {
  const layer = await ensureTorchLayer({ cacheDir, signal, onProgress: onLine });
  linkSync(layer, output);
  renameSync(dirname(layer), join(scratch, "layer"));
}

async function bootstrap(
  output: string,
  scratch: string,
  onLine: Progress,
  signal?: AbortSignal,
): Promise<void> {
  if (process.getuid?.() !== 0 || findExecutable(["mmdebstrap"], process.env) === undefined)
    throw new KubernetesError("TOOL_MISSING", "building the torch image needs root and mmdebstrap", {
      hint: "install mmdebstrap and python3-pip with apt, and run the command with sudo",
    });
  // mmdebstrap could write the archive itself, but copies it through Perl a kilobyte at a time.
  const root = join(scratch, "root");
  await withStableSource((source) =>
    runCommand("mmdebstrap", torchArguments(source, root), {
      onLine: (line) => {
        const phase = PHASES.find(([pattern]) => pattern.test(line));
        if (phase) onLine(phase[1]);
      },
      endsWholeWithUs: true, // apt, dpkg and tar may outlive mmdebstrap
      nice: NICE,
      env: {
        ...process.env,
        DPKG_FORCE: "unsafe-io", // no fsync for each file: an interrupted build starts again anyway
        PIP_ROOT_USER_ACTION: "ignore",
        PIP_DISABLE_PIP_VERSION_CHECK: "1",
        SOURCE_DATE_EPOCH: "0", // the time that packages write into files, so that the layer is the same each time
        TMPDIR: scratch,
      },
      signal,
    }),
  );
  onLine("packing its files");
  const pack = ["--create", ...TAR_OPTIONS, "--file", output, "--directory", root, "."];
  await runCommand("tar", pack, { endsWithUs: true, nice: NICE, signal });
}
