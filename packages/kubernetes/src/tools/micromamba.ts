/** Gets a conda client onto a machine that has only Node. */
import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { Readable } from "node:stream";
import { extract } from "tar-stream";
import bunzip from "unbzip2-stream";
import { type CacheOptions, makeOnce } from "../build/make-once.ts";
import { KubernetesError } from "../errors.ts";
import { findExecutable } from "../machine/command.ts";
import MICROMAMBA from "./micromamba.conda.json" with { type: "json" };
import { CHANNEL, lockedPackages } from "./pins.ts";

export interface CondaOptions extends CacheOptions {
  /** Has the PATH, and the settings of conda. Default: this process's. */
  env?: NodeJS.ProcessEnv;
}

/** Returns the path of the user's own micromamba, or else of a pinned one in the cache. Throws `CONDA_FAILED`. */
export async function ensureMicromamba(options: CondaOptions): Promise<string> {
  const own = findExecutable(["micromamba"], options.env ?? process.env);
  if (own !== undefined) return own;
  const [path = "", sha256 = ""] = lockedPackages(MICROMAMBA)[0] ?? [];
  const folder = join(options.cacheDir, "tools", `micromamba-${sha256.slice(0, 12)}`);
  await makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, async (draft, tell) => {
    tell(`installing micromamba from ${CHANNEL}`);
    try {
      const archive = await downloadVerified(new URL(path, await channelUrl()), sha256, options.signal);
      await extractProgram(archive, "bin/micromamba", join(draft, "micromamba"));
    } catch (cause) {
      options.signal?.throwIfAborted();
      const reason = cause instanceof Error ? cause.message : String(cause);
      throw new KubernetesError("CONDA_FAILED", `cannot install micromamba from ${CHANNEL}: ${reason}`, {
        cause,
        hint: "check the network and start again; behind a proxy or a mirror, put your own micromamba on the PATH",
      });
    }
  });
  return join(folder, "micromamba");
}

/**
 * Asks conda's own library where the channel is. It cannot resolve micromamba itself, which depends on a virtual package,
 * so this looks up a package without dependencies.
 */
async function channelUrl(): Promise<URL> {
  // Its ES module is built for bundlers.
  const rattler: typeof import("@conda-org/rattler") = createRequire(import.meta.url)("@conda-org/rattler");
  const [found] = await rattler.simpleSolve(["tzdata"], [CHANNEL], ["noarch"], []);
  return new URL("..", found?.url);
}

export async function downloadVerified(url: URL, sha256: string, signal?: AbortSignal): Promise<Buffer> {
  const response = await fetch(url, { signal: signal ?? null });
  if (!response.ok) throw new Error(`${url} answers with status ${response.status}`);
  const bytes = Buffer.from(await response.arrayBuffer());
  const actual = createHash("sha256").update(bytes).digest("hex");
  if (actual !== sha256) throw new Error(`${url} has the checksum ${actual}, expected ${sha256}`);
  return bytes;
}

async function extractProgram(archive: Buffer, name: string, target: string): Promise<void> {
  for await (const entry of Readable.from([archive]).pipe(bunzip()).pipe(extract())) {
    if (entry.header.name === name) await writeFile(target, entry as AsyncIterable<Buffer>, { mode: 0o755 });
    else entry.resume();
  }
}
