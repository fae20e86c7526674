import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { mkdir, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Suite } from "./run-suite.ts";

/** Files that every suite depends on. */
const COMMON_INPUTS = ["package-lock.json", "tsconfig.base.json", "test/lib"];
/** How long to remember that a suite has passed, in milliseconds. */
const KEPT_MS = 30 * 86_400_000;

/** Where passes are remembered for all checkouts of this user. */
export const passesFolder = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper", "tests");

/** Remembers which suites have passed, by the content of the files on which they depend. */
export class Passes {
  readonly #folder: string;
  readonly #checkout: string;

  constructor(folder: string, checkout: string) {
    this.#folder = folder;
    this.#checkout = checkout;
  }

  /**
   * Digest of the suite's command, of Node's version and of all files that the suite depends on. Undefined if the suite names
   * none, or if the checkout is no git repository.
   */
  async digestOf({ command, inputs }: Pick<Suite, "command" | "inputs">): Promise<string | undefined> {
    if (inputs === undefined) return undefined;
    const files = await this.#filesIn([...COMMON_INPUTS, ...inputs]);
    if (files === undefined) return undefined;
    const hash = createHash("sha256").update(JSON.stringify([process.version, command]));
    for (const file of files) {
      const path = join(this.#checkout, file);
      if (!statSync(path, { throwIfNoEntry: false })?.isFile()) continue;
      const content = readFileSync(path);
      hash.update(`\0${file}\0${content.length}\0`).update(content);
    }
    return hash.digest("hex");
  }

  /** How many tests passed with this digest; undefined if none is remembered. */
  async find(digest: string): Promise<number | undefined> {
    const passed = await readFile(join(this.#folder, digest), "utf8").catch(() => undefined);
    return passed === undefined ? undefined : Number(passed);
  }

  /** Remembers a pass, and forgets those that are older than 30 days. */
  async remember(digest: string, passed: number): Promise<void> {
    await mkdir(this.#folder, { recursive: true });
    await writeFile(join(this.#folder, digest), `${passed}`);
    for (const name of await readdir(this.#folder)) {
      const file = join(this.#folder, name);
      const age = await stat(file).then(
        ({ mtimeMs }) => Date.now() - mtimeMs,
        () => 0,
      );
      if (age > KEPT_MS) await rm(file, { force: true });
    }
  }

  /** Tracked and new files below the paths, sorted; what git ignores is left out. */
  async #filesIn(paths: readonly string[]): Promise<readonly string[] | undefined> {
    const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", ...paths];
    const options = { cwd: this.#checkout, maxBuffer: 16 * 1024 * 1024 };
    const found = await promisify(execFile)("git", args, options).catch(() => undefined);
    return found && [...new Set(found.stdout.split("\0").filter(Boolean))].sort();
  }
}
