/** Bundles the command with its packages. Needs only Node 18. */
import { readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative, resolve, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const root = fileURLToPath(new URL("..", import.meta.url));

/** The entries of what a consumer's installation lacks. See src/base/optional-packages.ts. */
export const DAEMON = "oracle/src/index.ts";
export const OPTIONAL = [DAEMON, "lab/src/plugin.ts", "devnet/market/src/plugin.ts"];

/** @type {(path: string) => string} */
const inRepository = (path) => relative(root, path).replaceAll(sep, "/");

/** @type {import("esbuild").BuildOptions} */
const OPTIONS = {
  absWorkingDir: root,
  // A module starts its worker thread from the file of this name beside itself, so all files share one folder.
  entryPoints: {
    main: "./cli/src/main.ts",
    "get-thread": "./packages/client/src/node/get-thread.ts",
    "seal-thread": "./packages/protocol/src/node/seal-thread.ts",
  },
  bundle: true,
  splitting: true,
  format: "esm",
  platform: "node",
  target: "node26",
  // Errors are told apart by the names of their classes.
  keepNames: true,
  external: ["node-datachannel"],
  // CommonJS packages require Node's own modules.
  banner: {
    js: 'import { createRequire as makeRequire } from "node:module"; const require = makeRequire(import.meta.url);',
  },
  logLevel: "warning",
};

/**
 * Writes `dist/bundle` into the command's folder, with the code of the `included` optional entries. Returns the source files.
 * @type {(folder: string, included: readonly string[]) => Promise<string[]>}
 */
export async function writeBundle(folder, included) {
  const outdir = join(folder, "dist", "bundle");
  const plugins = [
    excluding(OPTIONAL.filter((entry) => !included.includes(entry))),
    oneZod,
    lazyFunctions,
    sourceUrls,
  ];
  const { metafile } = await build({ ...OPTIONS, outdir, plugins, metafile: true });
  writeFileSync(join(outdir, "consumer-files.json"), JSON.stringify(consumerFiles(metafile)));
  return Object.keys(metafile.inputs).filter((path) => !/node_modules\/|^lazy:/.test(path));
}

/** @type {(entries: readonly string[]) => import("esbuild").Plugin} */
const excluding = (entries) => ({
  name: "excluding",
  setup({ onResolve }) {
    onResolve({ filter: /^@dekuper\/node$|\/plugin\.ts$/ }, ({ path, resolveDir }) => {
      const entry = path.startsWith(".") ? inRepository(resolve(resolveDir, path)) : DAEMON;
      return entries.includes(entry) ? { path, external: true } : undefined;
    });
  },
});

/** npm installs the same zod into each workspace, because Hardhat's older one has the root. @type {import("esbuild").Plugin} */
const oneZod = {
  name: "one-zod",
  setup(build) {
    const resolveDir = join(root, "cli");
    build.onResolve({ filter: /^zod$/ }, ({ path, kind, importer }) =>
      importer.endsWith(".ts") ? build.resolve(path, { kind, resolveDir }) : undefined,
    );
  },
};

/** These packages export one function, and load Unicode's tables, so each is evaluated at its first call. @type {import("esbuild").Plugin} */
const lazyFunctions = {
  name: "lazy-functions",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^(string-width|wrap-ansi)$/ }, ({ path, importer }) =>
      importer.endsWith(".ts") ? { path, namespace: "lazy" } : undefined,
    );
    onLoad({ filter: /./, namespace: "lazy" }, ({ path }) => ({
      contents: `export default (...args) => require("${path}").default(...args);`,
      resolveDir: join(root, "cli"),
    }));
  },
};

/** The optional packages find programs and data beside their sources, so their `import.meta` must stay that of the source. @type {import("esbuild").Plugin} */
const sourceUrls = {
  name: "source-urls",
  setup({ onLoad }) {
    onLoad({ filter: /\.(ts|mjs)$/ }, ({ path }) => {
      const file = inRepository(path);
      if (/node_modules\/|^(cli\/src|packages\/(protocol|project|client|tune))\//.test(file))
        return undefined;
      const text = readFileSync(path, "utf8");
      if (!text.includes("import.meta")) return undefined;
      const contents = text.replace(/\bimport\.meta\.(\w+)/g, (_, key) => importMetaOf(file, key));
      return { contents, loader: "default" };
    });
  },
};

/** Returns an expression with that value in the bundle. @type {(file: string, key: string) => string} */
function importMetaOf(file, key) {
  // npm may install the daemon's package anywhere, and its files then end in .js.
  const inDaemon = file.startsWith(dirname(DAEMON)) && file.slice(dirname(DAEMON).length + 1, -".ts".length);
  const url = inDaemon
    ? `import.meta.resolve("@dekuper/node").replace(/index(?=[.].s$)/, "${inDaemon}")`
    : `new URL("../../../${file}", import.meta.url).href`;
  if (key === "url") return url;
  if (key === "dirname") return `require("node:path").dirname(require("node:url").fileURLToPath(${url}))`;
  if (key === "main") return "false";
  throw new Error(`${file}: the bundle does not support import.meta.${key}.`);
}

/** Returns the files that a consumer's commands can load. @type {(metafile: import("esbuild").Metafile) => string[]} */
function consumerFiles({ outputs }) {
  const paths = new Set(Object.keys(outputs).filter((path) => basename(path, ".js") in OPTIONS.entryPoints));
  for (const importer of paths)
    for (const { path, external } of outputs[importer].imports)
      if (!external && !OPTIONAL.includes(outputs[path].entryPoint)) paths.add(path);
  return [...paths].map((path) => basename(path)).sort();
}
