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

/** Builds the Go programs of the sources in `folder` by their own recipe, or finds them in the cache. */
export async function buildPodPrograms(folder: string): Promise<PodPrograms> {
  const entry = pathToFileURL(join(folder, pathIn(folder, "packages/kubernetes/src/index.ts"))).href;
  const { buildAgent, ensureImage }: typeof import("@dekuper/kubernetes") = await import(entry);
  const [cacheDir, onProgress] = [defaultCacheDir(), printProgress()];
  return {
    linksProgram: join(await buildAgent(cacheDir, onProgress), "internet"),
    agentImage: await ensureImage("agent", { cacheDir, onProgress }),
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
