/** Other people's programs that tests need, each installed once into the cache. */
import { globSync } from "node:fs";
import { join } from "node:path";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { findConda } from "../../packages/kubernetes/src/build/conda.ts";
import { makeOnce } from "../../packages/kubernetes/src/build/make-once.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";

const HELM = "4.2.0";

function installed(name: string, install: (folder: string) => Promise<unknown>): Promise<string> {
  const cacheDir = defaultCacheDir();
  const folder = join(cacheDir, "programs", name);
  return makeOnce(
    folder,
    { cacheDir, lockFile: `${folder}.lock` },
    async (draft) => void (await install(draft)),
  );
}

export const installHelm = (): Promise<string> =>
  goProgram(`helm-${HELM}`, `kubernetes-helm=${HELM}`, `helm.sh/helm/v4/cmd/helm@v${HELM}`);
export const installMinio = (): Promise<string> =>
  goProgram(
    "minio-2025.01.20",
    "minio-server=2025.01.20.14.49.07",
    "github.com/minio/minio@RELEASE.2025-01-20T14-49-07Z",
  );

/** Returns the folder of a program from conda-forge, or without conda from its source. */
async function goProgram(name: string, condaPackage: string, source: string): Promise<string> {
  const conda = findConda(process.env);
  const folder = await installed(name, (draft) => {
    const env = { ...process.env, GOBIN: join(draft, "env", "bin") };
    if (conda === undefined) return runCommand("go", ["install", source], { env });
    const from = ["--override-channels", "--channel", "conda-forge", "--no-deps"];
    return runCommand(conda, ["create", "--yes", ...from, "--prefix", join(draft, "env"), condaPackage]);
  });
  return join(folder, "env", "bin");
}

export const installRegistry = (): Promise<string> => unpacked("docker-registry", "usr/bin/docker-registry");
export const installPrometheus = (): Promise<string> => unpacked("prometheus", "usr/bin/prometheus");
export const installTinyproxy = (): Promise<string> => unpacked("tinyproxy-bin", "usr/bin/tinyproxy");
export const installMiniUpnpd = (): Promise<string> => unpacked("miniupnpd-nftables", "usr/sbin/miniupnpd");

/** Returns the path of a program of a Debian package. The package is only unpacked, so that no service starts. */
async function unpacked(name: string, program: string): Promise<string> {
  const folder = await installed(name, async (draft) => {
    await runCommand("apt-get", ["download", name], { cwd: draft });
    await runCommand("dpkg-deb", ["--extract", ...globSync(join(draft, "*.deb")), draft]);
  });
  return join(folder, program);
}
