/**
 * Makes the npm packages: `npm run pack [-- --to FOLDER]` writes a .tgz for each, and prints its path. The sources run from the
 * repository without a build; here they become JavaScript with types, in a temporary folder. `--arch amd64` builds the programs
 * of pods for that architecture only.
 */

import { execFile } from "node:child_process";
import { copyFile, cp, mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";
import { DAEMON, writeBundle } from "../cli/bundler.mjs";
import { buildArguments } from "../packages/kubernetes/src/build/binary-recipes.ts";
import { AGENT_CONFIG, PROGRAMS, pythonFiles } from "../packages/kubernetes/src/images/agent-layer.ts";
import { launcherFiles } from "../packages/kubernetes/src/images/command-layer.ts";

const run = promisify(execFile);
const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** The folders of the packages, and what goes in beside the compiled sources. */
const packages = {
  "packages/protocol": ["task.schema.json"],
  "packages/project": [],
  "packages/client": ["README.md"],
  "packages/tune": [],
  oracle: [],
  cli: [],
} as const;
/** Oldest Node that the packages run on. */
const NODE = ">=26";
const ARCHITECTURES = ["amd64", "arm64"];

/** Compiles the packages into `stage`, each into the folder that it has here. The command has no API, and so no declarations. */
async function compile(stage: string): Promise<void> {
  const libraries = Object.keys(packages).filter((name) => name !== "cli");
  await runCompiler(stage, ["cli"], { noCheck: true });
  await runCompiler(stage, libraries, { declaration: true });
}

async function runCompiler(stage: string, names: readonly string[], options: object): Promise<void> {
  const config = {
    extends: join(root, "tsconfig.base.json"),
    compilerOptions: {
      noEmit: false,
      allowImportingTsExtensions: false,
      rewriteRelativeImportExtensions: true,
      ...options,
      rootDir: root,
      outDir: stage,
      typeRoots: [join(root, "node_modules", "@types")],
    },
    include: names.map((name) => join(root, name, "src")),
  };
  const file = join(stage, "tsconfig.json");
  await writeFile(file, JSON.stringify(config));
  await run(process.execPath, [join(root, "node_modules", "typescript-7", "bin", "tsc"), "--project", file]);
}

/** The manifest as others need it: JavaScript in place of TypeScript, and nothing that only the repository uses. */
async function writeManifest(name: string, to: string): Promise<void> {
  const text = await readFile(join(root, name, "package.json"), "utf8");
  const { private: _, devDependencies: __, ...manifest } = JSON.parse(text.replaceAll('.ts"', '.js"'));
  await writeFile(
    join(to, "package.json"),
    JSON.stringify({ ...manifest, engines: { node: NODE } }, null, 2),
  );
}

async function writeFiles(
  folder: string,
  files: Iterable<readonly [string, string]>,
  mode?: number,
): Promise<void> {
  for (const [path, text] of files) {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    await writeFile(join(folder, path), text, { mode });
  }
}

/** Builds the programs that run in pods for each architecture, beside a Dockerfile for providers who have only the package. */
async function buildAgent(to: string, architectures: readonly string[]): Promise<void> {
  await mkdir(to);
  const dockerfile = ["FROM scratch", "ARG TARGETARCH", "COPY $TARGETARCH/ /", `USER ${AGENT_CONFIG.User}`];
  await writeFile(join(to, "Dockerfile"), `${dockerfile.join("\n")}\n`);
  const path = `${process.env.PATH}:/usr/local/go/bin`;
  for (const architecture of architectures) {
    const env = { ...process.env, PATH: path, CGO_ENABLED: "0", GOOS: "linux", GOARCH: architecture };
    const output = join(to, architecture);
    await mkdir(output);
    await run("go", buildArguments(PROGRAMS, output), { cwd: PROGRAMS.moduleDir, env });
    await writeFiles(output, pythonFiles());
  }
}

/** Returns the paths of the packages. */
async function pack(to: string, architectures: readonly string[]): Promise<string[]> {
  const stage = await mkdtemp(join(tmpdir(), "dekuper-pack-"));
  try {
    await compile(stage);
    for (const [name, extras] of Object.entries(packages)) {
      const folder = join(stage, name);
      await writeManifest(name, folder);
      await copyFile(join(root, "LICENSE"), join(folder, "LICENSE"));
      for (const extra of extras) await cp(join(root, name, extra), join(folder, extra), { recursive: true });
    }
    await writeFiles(join(stage, "cli"), launcherFiles(), 0o755);
    await writeBundle(join(stage, "cli"), [DAEMON]);
    await buildAgent(join(stage, "oracle", "agent"), architectures);
    await mkdir(to, { recursive: true });
    const folders = Object.keys(packages).map((name) => join(stage, name));
    const { stdout } = await run("npm", ["pack", "--json", "--pack-destination", to, ...folders]);
    const packed = Object.values(JSON.parse(stdout)) as { filename: string }[];
    return packed.map(({ filename }) => join(to, filename.replace(/^@/, "").replace("/", "-")));
  } finally {
    await rm(stage, { recursive: true, force: true });
  }
}

const { values } = parseArgs({
  options: {
    to: { type: "string", default: join(root, "dist") },
    arch: { type: "string", multiple: true, default: ARCHITECTURES },
  },
});
for (const path of await pack(resolve(values.to), values.arch)) console.log(path);
