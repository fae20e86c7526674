/** Installs releases from the git history into the cache. As a program, it installs all, and builds their pod agents. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { type ClusterImage, defaultCacheDir, printProgress } from "@dekuper/kubernetes";
import { type CacheOptions, makeOnce } from "../../packages/kubernetes/src/build/make-once.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { root } from "../lib/run-suite.ts";
import { whyMissing } from "./history.ts";
import { pathIn } from "./layout.ts";
import { type Release, releases } from "./releases.ts";

/** The workspaces that run. The app and the development tools are left out. */
export const WORKSPACES: readonly string[] = [
  "packages/protocol",
  "packages/client",
  "oracle",
  "cli",
  "packages/kubernetes",
  "devnet/market",
];

/**
 * Returns the folder with a release's sources and the packages of its own lock file. The folder appears only when it is
 * complete, so an interrupted installation starts again. `repository`: the clone whose history has the release.
 * `isApp`: with all that the build of its app needs. `isLab`: with the commands of a lab's founder and workstations.
 */
export function installRelease(
  release: Release,
  {
    repository = root,
    isApp = false,
    isLab = false,
    ...cache
  }: Partial<CacheOptions> & {
    readonly repository?: string;
    readonly isApp?: boolean;
    readonly isLab?: boolean;
  } = {},
): Promise<string> {
  const { cacheDir = defaultCacheDir() } = cache;
  const folder = join(cacheDir, "releases", `${release.commit}${isApp ? "-app" : ""}${isLab ? "-lab" : ""}`);
  return makeOnce(
    folder,
    { ...cache, cacheDir, lockFile: `${folder}.lock` },
    async (draft, tell, scratch) => {
      tell(`installing release ${release.version}`);
      const reason = await whyMissing(release, repository);
      if (reason !== undefined) throw new Error(reason);
      const archive = join(scratch, "sources.tar");
      const options = { endsWithUs: true, signal: cache.signal };
      await runCommand("git", ["archive", "--output", archive, release.commit], {
        ...options,
        cwd: repository,
      });
      await runCommand("tar", ["--extract", "--no-same-owner", "--file", archive], {
        ...options,
        cwd: draft,
      });
      const workspaces = [
        ...WORKSPACES,
        ...(isApp ? ["frontend"] : []),
        ...(isLab ? ["lab", "packages/provision"] : []),
      ]
        .map((name) => pathIn(draft, name))
        .filter((path) => existsSync(join(draft, path)))
        .map((path) => `--workspace=${path}`);
      const flags = [
        isApp ? "--include-workspace-root" : "--omit=dev",
        "--ignore-scripts",
        "--prefer-offline",
        `--prefix=${draft}`,
      ];
      await runCommand("npm", ["ci", ...flags, ...workspaces], { ...options, cwd: draft });
    },
  );
}

/** The Go programs of one version. */
export interface PodPrograms {
  readonly agentImage: ClusterImage;
  /** Path of the mesh relay. */
  readonly linksProgram: string;
}

/** The sources in `folder` build their Go programs by their own recipe. */
const builderIn = (folder: string): Promise<typeof import("@dekuper/kubernetes")> =>
  import(pathToFileURL(join(folder, pathIn(folder, "packages/kubernetes/src/index.ts"))).href);

/** Returns the folder with `agent` and `internet` of the sources in `folder`. It builds them unless the cache has them. */
export async function buildPrograms(folder: string): Promise<string> {
  return (await builderIn(folder)).buildAgent(defaultCacheDir(), printProgress());
}

/** Like `buildPrograms`, with the agent's image for Kubernetes. */
export async function buildPodPrograms(folder: string): Promise<PodPrograms> {
  const { ensureImage } = await builderIn(folder);
  return {
    linksProgram: join(await buildPrograms(folder), "internet"),
    agentImage: await ensureImage("agent", { cacheDir: defaultCacheDir(), onProgress: printProgress() }),
  };
}

if (import.meta.main) {
  for (const release of releases) {
    const reason = await whyMissing(release);
    if (reason !== undefined) {
      console.log(`Skipped: ${reason}`);
      continue;
    }
    const folder = await installRelease(release, { onProgress: printProgress() });
    console.log(`${release.version}: ${folder}`);
    await buildPodPrograms(folder);
  }
}
