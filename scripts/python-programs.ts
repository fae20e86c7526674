import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";

/** Version managers such as pyenv choose `python3` by the working folder, so it is always started here. */
const CHECKOUT = join(import.meta.dirname, "..");

/** The Python of the development tools. */
export const PYTHON_VERSION = readFileSync(join(CHECKOUT, ".python-version"), "utf8").trim();

/** Tells whether the checkout's `python3` is recent enough for the pinned tools, and can make environments. */
export function canInstallPythonPrograms(): boolean {
  const oldest = PYTHON_VERSION.replace(".", ", ");
  const code = `import ensurepip, sys, venv; sys.exit(sys.version_info < (${oldest}))`;
  return spawnSync("python3", ["-c", code], { cwd: CHECKOUT }).status === 0;
}

/**
 * Installs the Python packages of a requirements file with hashes into the user's cache, unless they are there. Returns the folder of
 * their programs. Needs the Python of `.python-version`, or a newer one.
 */
export function pythonPrograms(name: string, requirements: string): string {
  return join(
    install(name, requirements, () => []),
    "bin",
  );
}

const OF_THE_IMAGE = [
  ...["--no-deps", "--python-version=3.13"],
  ...["2014", "_2_24", "_2_28"].map((libc) => `--platform=manylinux${libc}_x86_64`),
];

/** Does the same for the Python of the test image, without dependencies. Returns a folder for `PYTHONPATH`. */
export function pythonPackages(name: string, requirements: string): string {
  const options = [...OF_THE_IMAGE, "--no-compile", "--target"];
  return join(
    install(name, requirements, (folder) => [...options, join(folder, "site")]),
    "site",
  );
}

/** Downloads the wheels for that Python instead. Returns their folder. */
export function pythonWheels(name: string, requirements: string): string {
  const options = (folder: string) => [...OF_THE_IMAGE, "--dest", join(folder, "wheels")];
  return join(install(name, requirements, options, "download"), "wheels");
}

function install(
  name: string,
  requirements: string,
  more: (folder: string) => readonly string[],
  verb = "install",
): string {
  const pins = `${PYTHON_VERSION}\n${readFileSync(requirements, "utf8")}`;
  const hash = createHash("sha256").update(pins).digest("hex").slice(0, 12);
  const folder = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper", `${name}-${hash}`);
  const ready = join(folder, "ready");
  if (existsSync(ready)) return folder;
  mkdirSync(folder, { recursive: true });
  using _ = lock(`${folder}.lock`);
  if (!existsSync(ready)) {
    if (!canInstallPythonPrograms())
      throw new Error(`Installing ${name} needs Python ${PYTHON_VERSION} or newer, with venv.`);
    console.log(`Installing ${name}, once.`);
    const options = ["--quiet", "--disable-pip-version-check", "--require-hashes", ...more(folder)];
    run("python3", ["-m", "venv", "--clear", folder]);
    run(join(folder, "bin/pip"), [verb, ...options, "--requirement", resolve(requirements)]);
    writeFileSync(ready, "");
  }
  return folder;
}

/** Waits until no other process has the lock: suites that run side by side need the same programs. Without `flock` it does not wait. */
function lock(file: string): Disposable {
  const descriptor = openSync(file, "a");
  spawnSync("flock", ["--exclusive", "3"], { stdio: ["ignore", "inherit", "inherit", descriptor] });
  return { [Symbol.dispose]: () => closeSync(descriptor) };
}

function run(program: string, args: readonly string[]): void {
  const { status, error } = spawnSync(program, args, { cwd: CHECKOUT, stdio: "inherit" });
  if (status !== 0) throw new Error(`${program} ${args[0]} failed`, { cause: error });
}
