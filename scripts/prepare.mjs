/**
 * Builds the command when npm installs this repository from a git URL: Node runs no TypeScript under node_modules.
 * npm clones the repository into its cache, runs `npm install` there, runs this script, and packs the `files` of package.json.
 *
 * npm also runs this script after each `npm ci` and `npm install` in a clone. There it does nothing. Needs only Node 18.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, unlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const { env } = process;

const isInCacheOfNpm = /[/\\]_cacache[/\\]tmp[/\\]/.test(root);
/** The `npm install` that comes before the packing starts in the clone. The user's npm has started elsewhere. */
const isFirstInstall = isRoot(env.INIT_CWD);

if (isInCacheOfNpm ? !isFirstInstall : env.npm_command === "pack") {
  if (isInCacheOfNpm) replaceGlobalLink();
  if (!existsSync(join(root, "node_modules"))) installForBundle();
  rmSync(join(root, "cli", "dist"), { recursive: true, force: true });
  const { writeBundle } = await import("../cli/bundler.mjs");
  await writeBundle(join(root, "cli"), []);
}

/**
 * With `--global`, the first `npm install` inherits that flag: it installs nothing, and links the global package to this
 * clone. npm would unpack the package through that link and then delete the clone. So put a folder back, with the optional
 * packages that npm had unpacked there before the link replaced it.
 */
function replaceGlobalLink() {
  const lib = process.platform === "win32" ? "." : "lib";
  const installed = join(env.npm_config_global_prefix ?? "", lib, "node_modules", env.npm_package_name);
  if (!isRoot(installed)) return;
  unlinkSync(installed);
  mkdirSync(installed);
  const { optionalDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const packages = Object.entries(optionalDependencies).map((pair) => pair.join("@"));
  try {
    runNpm(installed, "install", "--no-save", ...packages);
  } catch {
    // npm has said why. The command works without them.
  }
}

/** Installs the command's packages and esbuild. */
function installForBundle() {
  runNpm(root, "ci", "--workspace=cli", "--include=dev");
}

/**
 * Installs into a folder, whatever flags the user's npm has put into the environment.
 * @type {(folder: string, ...args: string[]) => void}
 */
function runNpm(folder, ...args) {
  const place = ["--global=false", "--location=project", `--prefix=${folder}`];
  const flags = ["--include=optional", "--ignore-scripts", "--prefer-offline"];
  execFileSync(process.execPath, [env.npm_execpath, ...args, ...place, ...flags], {
    cwd: folder,
    stdio: ["ignore", 2, 2],
  });
}

/** @type {(path: string | undefined) => boolean} */
function isRoot(path) {
  return path !== undefined && existsSync(path) && realpathSync(path) === realpathSync(root);
}
