import { hash } from "node:crypto";
import { mkdir, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { Checkout } from "./checkout.ts";
import { Dependencies } from "./dependencies.ts";
import { describeEnvironment } from "./environment.ts";
import { stillHolds } from "./needs.ts";
import { lacksSomething } from "./outcomes.ts";
import type { SuiteResult } from "./run-suite.ts";
import type { Suite } from "./suite.ts";

/** How long to remember that a suite has passed, in milliseconds. */
const KEPT_MS = 30 * 86_400_000;

/** Where passes are remembered for all checkouts of this user. */
export const passesFolder = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper", "tests");

export interface Fingerprint {
  /** Of the suite's command, its environment and the content of its inputs. */
  readonly digest: string;
  /** Differs once an input has been written to, even if its content was restored. */
  readonly stamp: string;
}

type Settings = Pick<Suite, "command" | "env" | "files" | "needs" | "prepares" | "alwaysRuns">;
type Pass = Pick<SuiteResult, "passed" | "skipped" | "tests" | "cost">;

/** Remembers which suites have passed, by the content of the files on which they depend. */
export class Passes {
  readonly #folder: string;
  readonly #checkout: Checkout;

  constructor(folder: string, checkout: string) {
    this.#folder = folder;
    this.#checkout = new Checkout(checkout, folder);
  }

  /** The suites' fingerprints at this moment. Suites that always run have none, and outside of a git repository no suite has one. */
  fingerprintsOf(suites: readonly Settings[]): Map<Settings, Fingerprint> {
    const reusable = suites.filter(({ prepares, alwaysRuns }) => !prepares && !alwaysRuns);
    const dependencies = reusable.length > 0 && Dependencies.of(this.#checkout);
    if (!dependencies) return new Map();
    return new Map(
      reusable.map((suite) => {
        const inputs = dependencies.inputsOf(suite);
        const settings = [suite.command, suite.env, suite.needs, describeEnvironment(suite.needs)];
        const hashOf = (key: keyof Fingerprint): string =>
          hash(
            "sha256",
            JSON.stringify([settings, inputs.map((file) => [file, dependencies.files.get(file)?.[key]])]),
          );
        return [suite, { digest: hashOf("digest"), stamp: hashOf("stamp") }];
      }),
    );
  }

  /** The key under which a pass of the suite would be remembered now. */
  digestOf(suite: Settings): string | undefined {
    return this.fingerprintsOf([suite]).get(suite)?.digest;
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
  async remember(digest: string, { passed, skipped, tests, cost }: Pass): Promise<void> {
    await mkdir(this.#folder, { recursive: true });
    const pass: Pass = { passed, skipped, cost, tests: tests.filter(({ state }) => state === "skipped") };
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
}
