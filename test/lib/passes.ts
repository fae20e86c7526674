import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { mkdir, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { stillHolds } from "./needs.ts";
import { lacksSomething } from "./outcomes.ts";
import type { SuiteResult } from "./run-suite.ts";
import type { Suite } from "./suite.ts";

/** Files that every suite depends on. */
const COMMON_INPUTS = ["package-lock.json", "tsconfig.base.json", "test/kit", "test/lib"];
/** How long to remember that a suite has passed, in milliseconds. */
const KEPT_MS = 30 * 86_400_000;

/** Where passes are remembered for all checkouts of this user. */
export const passesFolder = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper", "tests");

/** Variables that change what a suite tests. */
const VARIABLES = ["DEKUPER_TEST_FULL", "DEKUPER_LIGHT_ISOLATION", "DEKUPER_KUBERNETES", "SEEDS", "MANAGED"];

type Pass = Pick<SuiteResult, "passed" | "skipped" | "tests">;

/** Remembers which suites have passed, by the content of the files on which they depend. */
export class Passes {
  readonly #folder: string;
  readonly #checkout: string;

  constructor(folder: string, checkout: string) {
    this.#folder = folder;
    this.#checkout = checkout;
  }

  /**
   * Digest of the suite's command and variables, of Node's version and of all files that the suite depends on. Undefined if the suite names
   * none, or if the checkout is no git repository.
   */
  async digestOf({
    command,
    env,
    inputs,
  }: Pick<Suite, "command" | "env" | "inputs">): Promise<string | undefined> {
    if (inputs === undefined) return undefined;
    const files = await this.#filesIn([...COMMON_INPUTS, ...inputs]);
    if (files === undefined) return undefined;
    const variables = VARIABLES.map((name) => process.env[name]);
    const hash = createHash("sha256").update(JSON.stringify([process.version, command, env, variables]));
    for (const file of files) {
      const path = join(this.#checkout, file);
      if (!statSync(path, { throwIfNoEntry: false })?.isFile()) continue;
      const content = readFileSync(path);
      hash.update(`\0${file}\0${content.length}\0`).update(content);
    }
    return hash.digest("hex");
  }

  /** The pass with this digest, with its skipped tests. Undefined if there is none, or if one of those tests may run here now. */
  async find(digest: string): Promise<Pass | undefined> {
    const pass: Pass | undefined = await readFile(join(this.#folder, digest), "utf8")
      .then(JSON.parse)
      .catch(() => undefined);
    return pass?.tests.filter(lacksSomething).every(({ reason = "" }) => stillHolds(reason))
      ? pass
      : undefined;
  }

  /** Remembers a pass, and forgets those that are older than 30 days. */
  async remember(digest: string, { passed, skipped, tests }: Pass): Promise<void> {
    await mkdir(this.#folder, { recursive: true });
    const pass: Pass = { passed, skipped, tests: tests.filter(({ state }) => state === "skipped") };
    await writeFile(join(this.#folder, digest), JSON.stringify(pass));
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
