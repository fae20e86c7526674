/** Bundles a clone's command into `cli/dist`, with the daemon and the plug-ins. Needs only Node 18. */
import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { withLock } from "../packages/machine/lock.mjs";
import { isBundleFresh, stampBundle } from "./bin/launcher/bundle-stamp.mjs";
import { OPTIONAL, writeBundle } from "./bundler.mjs";

/** A command that still runs may load a part of an earlier bundle, so such parts stay for a month. */
const KEEP_MS = 30 * 24 * 3_600_000;

const folder = fileURLToPath(new URL(".", import.meta.url));
const outdir = join(folder, "dist", "bundle");

async function bundle() {
  await stampBundle(async () => [
    ...(await writeBundle(folder, OPTIONAL)),
    "cli/bundler.mjs",
    "package-lock.json",
  ]);
  for (const name of readdirSync(outdir)) {
    const file = join(outdir, name);
    if (statSync(file).mtimeMs < Date.now() - KEEP_MS) rmSync(file);
  }
}

// Several set-ups and local markets may start at once.
if (process.argv.includes("--if-changed"))
  await withLock("bundle", async () => void (isBundleFresh() || (await bundle())));
else await bundle();
