import { execFile, execFileSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, realpathSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";
import { root } from "../lib/run-suite.ts";
import { publishWorkingTree } from "./working-tree.ts";

const NOBODY = 65_534;
/** Too old for TypeScript and for the command. */
const OLD_NODE = "20.20.2";
/** On the PATH beside Node. Git calls the last three. */
const PROGRAMS = ["npm", "npx", "git", "sh", "ps", "basename", "sed", "uname"];
/** Variables that lead npm to its registry. */
const OF_THE_NETWORK = /^(https?_proxy|no_proxy|node_extra_ca_certs|ssl_cert_file)$/i;

export interface StartOptions {
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** A user who is not root, with an empty home. The PATH has Node 20, npm and git, but no Go, anvil, dpkg or flock. */
export class BareUser {
  readonly #folder = scratchFolder();
  readonly home = join(this.#folder, "home");
  readonly #bin = join(this.#folder, "bin");
  /** Tests that are not root stay who they are. */
  readonly #ids = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
  readonly #registry = npmSetting("registry");

  static async create(): Promise<BareUser> {
    const user = new BareUser();
    chmodSync(user.#folder, 0o755);
    for (const folder of [user.home, user.#bin]) mkdirSync(folder);
    symlinkSync(await installNode(OLD_NODE, join(user.#folder, "node")), join(user.#bin, "node"));
    for (const name of PROGRAMS) symlinkSync(findProgram(name), join(user.#bin, name));
    user.write({ ".gitconfig": "[safe]\ndirectory = *\n" });
    return user;
  }

  /** Writes files by their paths below the home, and gives the user all that lies there. */
  write(files: Parameters<typeof writeFiles>[1]): void {
    writeFiles(this.home, files);
    if (this.#ids) execFileSync("chown", ["-R", "-h", `${NOBODY}:${NOBODY}`, this.home]);
  }

  /** Commits this checkout as it is now, with its uncommitted changes, into a new repository. Returns its path. */
  publishWorkingTree(): string {
    return publishWorkingTree(this.#folder);
  }

  /** Starts a program in a process group of its own, as a shell does. */
  start(file: string, args: readonly string[], options: StartOptions = {}): Program {
    const env = {
      ...Object.fromEntries(Object.entries(process.env).filter(([name]) => OF_THE_NETWORK.test(name))),
      PATH: this.#bin,
      HOME: this.home,
      TMPDIR: this.home,
      npm_config_registry: this.#registry,
      npm_config_audit: "false",
      npm_config_update_notifier: "false",
      ...options.env,
    };
    return new Program(file, args, {
      cwd: options.cwd ?? this.home,
      as: { env, ...this.#ids },
    });
  }

  /** Runs a program that has to succeed. */
  async run(...how: Parameters<BareUser["start"]>): Promise<Record<"stdout" | "stderr", string>> {
    const program = this.start(...how);
    return { stdout: await program.output(), stderr: program.stderr() };
  }
}

/** Installs a version of Node into a folder, and returns the path of its binary. */
export async function installNode(version: string, folder: string): Promise<string> {
  const name = `node-linux-${process.arch}`;
  const flags = ["--no-save", "--no-audit", "--no-fund", "--prefer-offline", `--prefix=${folder}`];
  await promisify(execFile)("npm", ["install", ...flags, `${name}@${version}`]);
  return join(folder, "node_modules", name, "bin", "node");
}

export function findProgram(name: string): string {
  const paths = (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, name));
  const found = paths.find((path) => existsSync(path));
  if (found === undefined) throw new Error(`${name} is not on the PATH`);
  return realpathSync(found);
}

function npmSetting(name: string): string {
  return execFileSync("npm", ["config", "get", name], { cwd: root, encoding: "utf8" }).trim();
}
