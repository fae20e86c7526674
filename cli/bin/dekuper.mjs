#!/usr/bin/env node
// Old versions of Node load this file too, so it imports by name only what they all have.
import { existsSync } from "node:fs";
import module from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { cacheDir, isNodeNewEnough } from "../../packages/machine/machine.mjs";
import { isBundleFresh } from "./launcher/bundle-stamp.mjs";
import { runInStandby, standbyPlace } from "./launcher/standby.mjs";

/** @type {(path: string) => URL | undefined} */
const find = (path) => [new URL(path, import.meta.url)].find((url) => existsSync(url));

/** A clone has TypeScript, the package `dekuper` JavaScript, and an install from the git URL only the bundle. */
const inClone = find("../src/main.ts");
const sources = inClone ?? find("../src/main.js");
const bundle = find("../dist/bundle/main.js");
const wantsSources = process.env.DEKUPER_DEBUG === "1" || (inClone !== undefined && !isBundleFresh());
const entry = wantsSources ? (sources ?? bundle) : (bundle ?? sources);

/** @type {(standby: import("./launcher/standby.mjs").Place | undefined) => Promise<number>} */
async function runHere(standby) {
  // With compiled code in its cache, Node starts the command in half the time.
  module.enableCompileCache(join(cacheDir, "compiled"));
  const { main } = await import(entry.href);
  return main(process.argv, standby);
}

if (entry === undefined) {
  process.stderr.write(
    "dekuper was installed without its build: install it with npm, and allow its scripts.\n",
  );
  process.exitCode = 1;
} else if (isNodeNewEnough) {
  const standby = standbyPlace(entry);
  process.exitCode = (standby && (await runInStandby(standby, process.argv))) ?? (await runHere(standby));
} else {
  const { runUnderNewerNode } = await import("../../packages/machine/newer-node.mjs");
  await runUnderNewerNode(fileURLToPath(import.meta.url), process.argv.slice(2));
}
