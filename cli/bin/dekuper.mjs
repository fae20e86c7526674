#!/usr/bin/env node
// Old versions of Node load this file too, so it imports by name only what they all have.
import { existsSync } from "node:fs";
import module from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { isBundleFresh } from "./launcher/bundle-stamp.mjs";
import { cacheDir, isNodeAtLeast } from "./launcher/machine.mjs";
import { runInStandby, standbyPlace } from "./launcher/standby.mjs";

/** These commands load the daemon, the local market or a lab's server, which bring the sources of the same packages. */
const WITH_SOURCES = ["node", "oracle", "start", "up", "down", "demo", "status"];
const FOUNDING = /\0market\0(?!(join|list|use|show)(\0|$))/;
const wantsSources =
  process.env.DEKUPER_DEBUG === "1" ||
  process.argv.some((word) => WITH_SOURCES.includes(word)) ||
  FOUNDING.test(process.argv.join("\0"));

/** The command in a clone, in the package `dekuper`, and as npm installs it from the git URL. */
const BUNDLE = "../dist/bundle/main.js";
const entry = (!wantsSources && isBundleFresh() ? [BUNDLE] : ["../src/main.ts", "../src/main.js", BUNDLE])
  .map((path) => new URL(path, import.meta.url))
  .find((url) => existsSync(url));

const isNodeNewEnough =
  isNodeAtLeast(24, 0) ||
  (entry?.pathname.endsWith(".ts") ? process.features.typescript : isNodeAtLeast(22, 13));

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
  const { runUnderNewerNode } = await import("./launcher/newer-node.mjs");
  await runUnderNewerNode(fileURLToPath(import.meta.url), process.argv.slice(2));
}
