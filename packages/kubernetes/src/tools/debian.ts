/** Gets files from Debian's archive on any machine with apt, whatever its own sources are. Nothing is installed on the machine. */
import { chmodSync, copyFileSync, globSync, readFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { join } from "node:path";
import { type CacheOptions, makeOnce } from "../build/make-once.ts";
import { KubernetesError } from "../errors.ts";
import { findExecutable, runCommand } from "../machine/command.ts";
import { openPrivateApt } from "./private-apt.ts";

/** One version of a package, of any suite and component. */
export interface DebianPin {
  /** Its `Filename` in the archive's index, up to the architecture: `pool/main/h/hello/hello_2.10-5`. */
  readonly path: string;
  readonly sha256: { readonly amd64: string; readonly arm64?: string };
}

export interface DebianOptions extends CacheOptions {
  /** May have `DEKUPER_DEBIAN_MIRROR`. Default: this process's. */
  env?: NodeJS.ProcessEnv;
}

/** Debian 13, from which the images are made. */
export const STABLE_SUITE = "trixie";

export const DEBIAN_ARCHITECTURE = process.arch === "arm64" ? "arm64" : "amd64";

export const MIRROR_HINT = "check the network, or set DEKUPER_DEBIAN_MIRROR to the URL of a Debian mirror";

/** Returns `DEKUPER_DEBIAN_MIRROR`, or else the default mirror of mmdebstrap, whose script ends with its manual. */
export function debianMirror(env: NodeJS.ProcessEnv = process.env): string {
  if (env.DEKUPER_DEBIAN_MIRROR) return env.DEKUPER_DEBIAN_MIRROR.replace(/\/+$/, "");
  const script = findExecutable(["mmdebstrap"], env);
  const mirror = script && /no\s+I<MIRROR>[^<]+L<(http[^>]+)>/.exec(readFileSync(script, "utf8"))?.[1];
  if (mirror) return mirror;
  throw new KubernetesError("TOOL_MISSING", "found no mmdebstrap that names a default Debian mirror", {
    hint: "install mmdebstrap, or set DEKUPER_DEBIAN_MIRROR to the URL of a Debian mirror",
  });
}

/** Returns the network file's entry that lets tasks use this machine's mirror. A URL with a login is not passed on. */
export function mirrorForTasks(env: NodeJS.ProcessEnv = process.env): { debianMirror?: string } {
  const mirror = env.DEKUPER_DEBIAN_MIRROR || findExecutable(["mmdebstrap"], env) ? debianMirror(env) : "";
  return /^https?:[^@]+$/.test(mirror) ? { debianMirror: mirror } : {};
}

/** Unpacks a package into the cache, unless it is there, and returns the folder with its `usr`. None of its scripts runs. */
export async function ensureDebianPackage(pin: DebianPin, options: DebianOptions): Promise<string> {
  const { cacheDir, signal, env = process.env } = options;
  const name = pin.path.replace(/^.*\/|_.*$/g, "");
  const sha256 = pin.sha256[DEBIAN_ARCHITECTURE];
  if (sha256 === undefined)
    throw new KubernetesError("TOOL_MISSING", `Debian's ${name} is not pinned for ${DEBIAN_ARCHITECTURE}`);
  const folder = join(cacheDir, "tools", `${name}-${sha256.slice(0, 12)}`);
  return makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, async (draft, tell, scratch) => {
    tell(`downloading ${name} from Debian`);
    const url = `${debianMirror(env)}/${pin.path}_${DEBIAN_ARCHITECTURE}.deb`;
    const file = join(scratch, "package.deb");
    // apt's downloader uses the machine's proxy settings, and verifies the hash.
    const download = ["-o", "Acquire::Retries=3", "download-file", url, file, `SHA256:${sha256}`];
    await runCommand("/usr/lib/apt/apt-helper", download, { signal, endsWithUs: true }).catch(
      downloadFailed(name, signal),
    );
    await runCommand("dpkg-deb", ["--extract", file, draft], { signal, endsWithUs: true });
  });
}

/**
 * Does the same for a package of Debian 13. Each point release drops the versions that it replaces, so the release's signature
 * takes the place of a pinned hash.
 */
export function ensureStablePackage(name: string, options: DebianOptions): Promise<string> {
  const { cacheDir, signal, env } = options;
  const folder = join(cacheDir, "tools", `${name}-${STABLE_SUITE}`);
  return makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, async (draft, tell, scratch) => {
    tell(`downloading ${name} from Debian`);
    await withStableSource(async (source) => {
      const apt = await openPrivateApt(scratch, {
        sources: [source],
        architecture: DEBIAN_ARCHITECTURE,
        signal,
      });
      await apt("download", name);
    }, env).catch(downloadFailed(name, signal));
    await runCommand("dpkg-deb", ["--extract", ...globSync("*.deb", { cwd: scratch }), draft], {
      cwd: scratch,
    });
  });
}

/** Calls `use` with apt's source line for Debian 13. It trusts only that release's key, which other distributions lack. */
export async function withStableSource(
  use: (source: string) => Promise<unknown>,
  env?: NodeJS.ProcessEnv,
): Promise<void> {
  // apt reads keys as an unprivileged user, to whom the checkout, the cache and TMPDIR may be closed.
  await using folder = await mkdtempDisposable("/tmp/dekuper-key-");
  const key = join(folder.path, "debian-13.asc");
  copyFileSync(new URL("debian-13.asc", import.meta.url), key);
  chmodSync(folder.path, 0o755);
  chmodSync(key, 0o644);
  await use(`deb [signed-by=${key} target=Packages] ${debianMirror(env)} ${STABLE_SUITE} main`);
}

function downloadFailed(name: string, signal: AbortSignal | undefined): (cause: Error) => never {
  return (cause) => {
    signal?.throwIfAborted();
    const reason = /\bE: (.+)/.exec(cause.message)?.[1] ?? cause.message;
    throw new KubernetesError("TOOL_MISSING", `cannot download ${name} from Debian: ${reason}`, {
      cause,
      hint: MIRROR_HINT,
    });
  };
}
