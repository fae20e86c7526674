import { createHash } from "node:crypto";
import { accessSync, constants, globSync, rmSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { KubernetesError } from "../errors.ts";
import { findExecutable, runCommand } from "../machine/command.ts";
import { tellEachSecond } from "../progress.ts";
import { type CondaOptions, ensureMicromamba } from "../tools/micromamba.ts";
import { makeOnce } from "./make-once.ts";

/** The version of Kubernetes that comes from conda-forge. */
export const STOCK_VERSION = "1.34.3";

/** Every package as `name=version=build` for linux-64, with its programs. No others are installed. */
export const CONDA_PACKAGES: Readonly<Record<string, readonly string[]>> = {
  [`kubernetes-server=${STOCK_VERSION}=h6950dcc_0`]: [
    "bin/kube-apiserver",
    "bin/kube-controller-manager",
    "bin/kube-scheduler",
  ],
  [`kubernetes-node=${STOCK_VERSION}=h6950dcc_0`]: ["bin/kubelet"],
  [`kubernetes-client=${STOCK_VERSION}=h6950dcc_0`]: ["bin/kubectl"],
  "etcd=3.4.16=ha8f183a_0": ["bin/etcd"],
  "coredns=1.8.4=ha8f183a_0": ["bin/coredns"],
  "cni-plugins=1.3.0=ha8f183a_0": ["lib/cni/ptp", "lib/cni/loopback", "lib/cni/host-local"],
  "runc=1.4.1=hc050d84_0": ["bin/runc"],
  "libseccomp=2.6.0=hb03c661_0": [],
};

/** The fastest comes first. */
const INSTALLERS = ["micromamba", "mamba", "conda"];

/** Lines of a failed installer's output that its error shows. */
const LINES_OF_ERROR = 12;

const WITHOUT_CONDA = "set DEKUPER_KUBERNETES=source to build Kubernetes with Go, which takes much longer";

/** Returns the path of the program that installs conda packages, if the PATH has one. */
export function findConda(env: NodeJS.ProcessEnv): string | undefined {
  return findExecutable(INSTALLERS, env);
}

/** Installs the packages, or finds them in the cache. Returns a folder with their programs. Throws `CONDA_FAILED`. */
export function ensureCondaPrograms(options: CondaOptions): Promise<string> {
  const { cacheDir, signal, env = process.env } = options;
  const key = createHash("sha256").update(JSON.stringify(CONDA_PACKAGES)).digest("hex").slice(0, 12);
  const root = join(cacheDir, "kubernetes", "conda");
  // Conda writes an environment's path into its programs, so only the folder of links is made as a draft.
  const [folder, prefix] = [join(root, `bin-${key}`), join(root, `env-${key}`)];
  return makeOnce(
    folder,
    { ...options, lockFile: join(root, "install.lock") },
    async (draft, tell, scratch) => {
      const conda = findConda(env) ?? (await ensureMicromamba({ ...options, onProgress: tell }));
      const clear = (): void => rmSync(prefix, { recursive: true, force: true, maxRetries: 3 });
      const line = (seconds: number): string =>
        `installing Kubernetes ${STOCK_VERSION} from conda-forge, ${Math.round(seconds)} s`;
      clear();
      try {
        await tellEachSecond(tell, line, () =>
          install(conda, prefix, { CONDA_PKGS_DIRS: scratch, ...env }, signal),
        );
      } catch (cause) {
        clear();
        signal?.throwIfAborted();
        throw installFailed(conda, cause);
      }
      removeUnusedPrograms(prefix);
      for (const program of programsIn(prefix)) symlinkSync(program, join(draft, basename(program)));
    },
  );
}

async function install(
  conda: string,
  prefix: string,
  env: NodeJS.ProcessEnv,
  signal: AbortSignal | undefined,
): Promise<void> {
  const channel = ["--override-channels", "--channel", "conda-forge"];
  // With `--quiet`, micromamba does not tell why it fails.
  const args = ["create", "--yes", "--no-deps", ...channel, "--prefix", prefix];
  await runCommand(conda, [...args, ...Object.keys(CONDA_PACKAGES)], { env, signal, endsWithUs: true });
  for (const program of programsIn(prefix)) accessSync(program, constants.X_OK);
  // Only runc needs a library of the environment.
  await runCommand(join(prefix, "bin", "runc"), ["--version"]);
}

/** kubeadm, kube-proxy and the like are half of the packages' size. */
function removeUnusedPrograms(prefix: string): void {
  const used = Object.values(CONDA_PACKAGES).flat();
  for (const path of globSync("{bin,lib/cni}/*", { cwd: prefix }))
    if (!used.includes(path)) rmSync(join(prefix, path), { recursive: true });
}

function programsIn(prefix: string): string[] {
  return Object.values(CONDA_PACKAGES).flatMap((paths) => paths.map((path) => join(prefix, path)));
}

function installFailed(conda: string, cause: unknown): KubernetesError {
  const said = cause instanceof KubernetesError ? cause.details.said : undefined;
  const text = String(said || (cause instanceof Error ? cause.message : cause));
  const why = text.split("\n").slice(-LINES_OF_ERROR).join("\n");
  const name = basename(conda);
  return new KubernetesError("CONDA_FAILED", `${name} did not install Kubernetes from conda-forge: ${why}`, {
    cause,
    details: { conda },
    hint: `check that ${name} reaches conda-forge and start again, or ${WITHOUT_CONDA}`,
  });
}
