/** Keeps test/record.json, which has the cost of each suite's latest pass, and a digest of what it tested. */
import { hash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join } from "node:path";
import { writeFileAtomically } from "@dekuper/protocol/host";
import { type Checkout, RECORD_FILE } from "./checkout.ts";
import { Dependencies } from "./dependencies.ts";
import { lacksSomething } from "./outcomes.ts";
import type { SuiteResult } from "./run-suite.ts";
import type { Cost, Suite } from "./suite.ts";

export interface Entry extends Cost {
  /** Of the files that a slow suite tested. The other tiers run for every change, and are recorded only for their costs. */
  readonly digest?: string | undefined;
  readonly passedAt: string;
  readonly processor?: string;
  /** How many tests the machine could not run, for lack of a program or a right. Such a pass is stale. */
  readonly lacking?: number;
  /** True if the suite has failed since. */
  readonly hasFailed?: boolean;
}

type Entries = Readonly<Record<string, Entry>>;

/** A pass with `--full` costs much more, so it has an entry of its own. */
const keyOf = ({ tier = "quick", name }: Suite, isFull: boolean): string =>
  `${tier}: ${name}${isFull ? " --full" : ""}`;

const processorName = (): string => `${availableParallelism()} x ${cpus()[0]?.model.trim() ?? "unknown"}`;

/** Undefined outside of a git repository. */
function digestOf(suite: Suite, dependencies: Dependencies | undefined): string | undefined {
  if (dependencies === undefined || suite.tier !== "slow") return undefined;
  const files = [...dependencies.testedBy(suite)].sort();
  const contents = files.map((file) => [file, dependencies.files.get(file)?.digest]);
  return hash("sha256", JSON.stringify([suite.command, contents])).slice(0, 12);
}

export class TestRecord {
  readonly #checkout: Checkout;
  readonly #isFull: boolean;
  /** The files as they were when the record was opened, and so before any suite ran. */
  readonly #atStart: Dependencies | undefined;
  #entries: Entries;

  constructor(checkout: Checkout, { isFull = false } = {}) {
    this.#checkout = checkout;
    this.#isFull = isFull;
    this.#entries = this.#read();
    this.#atStart = Dependencies.of(checkout);
  }

  entryOf(suite: Suite): Entry | undefined {
    return this.#entries[keyOf(suite, this.#isFull)];
  }

  /** A slow suite is stale until it has passed whole on what it tests today, and again once it has failed. */
  isStale(suite: Suite): boolean {
    if (suite.tier !== "slow") return false;
    const { digest, hasFailed, lacking } = this.entryOf(suite) ?? {};
    return !digest || Boolean(hasFailed || lacking) || digest !== digestOf(suite, this.#atStart);
  }

  /**
   * Writes a pass or a failure at once, and drops the suites that are not `declared`. Returns false for any other result, and if
   * what the suite tests has changed since the record was opened.
   */
  add(
    {
      suite,
      state,
      cost,
      tests = [],
    }: Pick<SuiteResult, "suite" | "state" | "cost"> & Partial<Pick<SuiteResult, "tests">>,
    declared: readonly Suite[],
  ): boolean {
    const digest = digestOf(suite, this.#atStart);
    if (digest !== digestOf(suite, Dependencies.of(this.#checkout))) return false;
    // Another run in this checkout may have added its own.
    const entries = { ...this.#read() };
    const key = keyOf(suite, this.#isFull);
    const passedAt = new Date().toISOString().replace(/\.\d+/, "");
    const lacking = tests.filter(lacksSomething).length;
    if (state === "failed" && entries[key]) entries[key] = { ...entries[key], hasFailed: true };
    else if ((state === "passed" || state === "unchanged") && cost)
      entries[key] = {
        digest,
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
    writeFileAtomically(this.#path, `{\n${lines.join(",\n")}\n}\n`, { mode: 0o644 });
    this.#entries = entries;
    return true;
  }

  get #path(): string {
    return join(this.#checkout.root, RECORD_FILE);
  }

  #read(): Entries {
    try {
      return existsSync(this.#path) ? JSON.parse(readFileSync(this.#path, "utf8")) : {};
    } catch (cause) {
      throw new Error(
        `${RECORD_FILE} is damaged: ${(cause as Error).message}. After a merge, keep each suite's later line.`,
        { cause },
      );
    }
  }
}
