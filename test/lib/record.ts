/** Keeps test/record.json, which has each suite's latest pass and its cost. */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join } from "node:path";
import { writeFileAtomically } from "@dekuper/protocol/host";
import { changesIn } from "./changes.ts";
import { RECORD_FILE } from "./checkout.ts";
import { lacksSomething } from "./outcomes.ts";
import type { SuiteResult } from "./run-suite.ts";
import type { Cost, Suite } from "./suite.ts";

export interface Entry extends Cost {
  readonly commit: string;
  readonly passedAt: string;
  readonly processor?: string;
  /** How many tests the machine could not run, for lack of a program or a right. Such a pass is stale. */
  readonly lacking?: number;
  /** True if the suite has failed since. */
  readonly hasFailed?: boolean;
}

type Entries = Readonly<Record<string, Entry>>;

/** A pass is stale after this many commits. */
export const MAX_AGE = 100;

/** A pass with `--full` costs much more, so it has an entry of its own. */
const keyOf = ({ tier = "quick", name }: Suite, isFull: boolean): string =>
  `${tier}: ${name}${isFull ? " --full" : ""}`;

const processorName = (): string => `${availableParallelism()} x ${cpus()[0]?.model.trim() ?? "unknown"}`;

export class TestRecord {
  readonly #root: string;
  readonly #isFull: boolean;
  /** Newest first. */
  readonly #history: readonly { readonly commit: string; readonly seconds: number }[];
  #entries: Entries;

  /** With `isCommitted`, it ignores changes to the file since the last commit. */
  constructor(root: string, { isCommitted = false, isFull = false } = {}) {
    this.#isFull = isFull;
    this.#root = root;
    this.#history = [...this.#git("log", "--format=%H %ct").matchAll(/(\w+) (\d+)/g)].map(
      ([, commit = "", seconds]) => ({ commit, seconds: Number(seconds) }),
    );
    const committed = isCommitted && this.#git("show", `HEAD:./${RECORD_FILE}`);
    this.#entries = committed ? JSON.parse(committed) : this.#read();
  }

  entryOf(suite: Suite): Entry | undefined {
    return this.#entries[keyOf(suite, this.#isFull)];
  }

  /** Counts the commits since the suite passed. It is infinite if the suite has never passed whole, or has failed since. */
  ageOf(suite: Suite): number {
    const entry = this.entryOf(suite);
    if (entry === undefined || entry.hasFailed || entry.lacking) return Infinity;
    const age = this.#history.findIndex(({ commit }) => commit.startsWith(entry.commit));
    // A rebase or a shallow clone may have lost that commit.
    return age >= 0
      ? age
      : this.#history.filter(({ seconds }) => seconds * 1000 > Date.parse(entry.passedAt)).length;
  }

  isStale(suite: Suite): boolean {
    return this.ageOf(suite) > MAX_AGE;
  }

  /** Tells whether the checkout is exactly the commit that it had when this was opened, so that results can bear its name. */
  isAtCommit(): boolean {
    if (this.#git("rev-parse", "HEAD").trim() !== this.#history[0]?.commit) return false;
    const { present, deleted } = changesIn(this.#root);
    return present.length + deleted.length === 0;
  }

  /** Writes a pass or a failure at once, and drops the suites that are not `declared`. Returns false for any other result. */
  add(
    {
      suite,
      state,
      cost,
      tests = [],
    }: Pick<SuiteResult, "suite" | "state" | "cost"> & Partial<Pick<SuiteResult, "tests">>,
    declared: readonly Suite[],
  ): boolean {
    // Another run in this checkout may have added its own.
    const entries = { ...this.#read() };
    const [key, commit = ""] = [keyOf(suite, this.#isFull), this.#history[0]?.commit.slice(0, 8)];
    const passedAt = new Date().toISOString().replace(/\.\d+/, "");
    const lacking = tests.filter(lacksSomething).length;
    if (state === "failed" && entries[key]) entries[key] = { ...entries[key], hasFailed: true };
    else if ((state === "passed" || state === "unchanged") && cost)
      entries[key] = {
        commit,
        passedAt,
        ...cost,
        processor: processorName(),
        ...(lacking > 0 && { lacking }),
      };
    else return false;
    // One line for each suite keeps merges simple.
    const lines = declared
      .flatMap((each) => [keyOf(each, false), keyOf(each, true)])
      .sort()
      .flatMap((each) =>
        entries[each] ? `  ${JSON.stringify(each)}: ${JSON.stringify(entries[each])}` : [],
      );
    writeFileAtomically(join(this.#root, RECORD_FILE), `{\n${lines.join(",\n")}\n}\n`, { mode: 0o644 });
    this.#entries = entries;
    return true;
  }

  #read(): Entries {
    const path = join(this.#root, RECORD_FILE);
    try {
      return existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : {};
    } catch (cause) {
      throw new Error(
        `${RECORD_FILE} is damaged: ${(cause as Error).message}. After a merge, keep each suite's later line.`,
        { cause },
      );
    }
  }

  /** Returns nothing outside of a git repository. */
  #git(...args: string[]): string {
    return spawnSync("git", args, { cwd: this.#root, encoding: "utf8", maxBuffer: Infinity }).stdout ?? "";
  }
}
