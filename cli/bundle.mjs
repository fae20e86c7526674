/** Bundles the command and its packages into `cli/dist`, so that it runs with nothing else installed. Needs only Node 18. */
import { rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

/** @type {(path: string) => string} */
const pathOf = (path) => fileURLToPath(new URL(path, import.meta.url));

rmSync(pathOf("dist"), { recursive: true, force: true });
await build({
  // A module starts its worker thread from the file of this name beside itself, so all files share one folder.
  entryPoints: {
    main: pathOf("src/main.ts"),
    "get-thread": pathOf("../packages/client/src/node/get-thread.ts"),
    "seal-thread": pathOf("../packages/protocol/src/node/seal-thread.ts"),
  },
  // As deep as `src/running`, which finds `bin/dekuper.mjs` by a relative path.
  outdir: pathOf("dist/bundle"),
  bundle: true,
  splitting: true,
  format: "esm",
  platform: "node",
  target: "node22.13",
  // Errors are told apart by the names of their classes.
  keepNames: true,
  external: ["@dekuper/node"],
  // CommonJS packages require Node's own modules.
  banner: {
    js: 'import { createRequire as makeRequire } from "node:module"; const require = makeRequire(import.meta.url);',
  },
  logLevel: "warning",
});
