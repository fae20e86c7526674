/**
 * Runs the properties of the `*.fuzz.test.ts` files. By default each gets a few inputs from a fixed seed. `npm run fuzz` sets
 * `FUZZ_SECONDS`, which a file's properties share, and a new `FUZZ_SEED`.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import type { ErrorCode } from "../src/base/error-catalogue.ts";
import { isDekuperError } from "../src/base/errors.ts";

interface Property<Input> {
  readonly inputs: fc.Arbitrary<Input>;
  /** The number of inputs of a quick run. */
  readonly runs: number;
  /** Inputs that have found a fault. They run first. */
  readonly examples?: readonly NoInfer<Input>[];
  /** Outcomes that must occur, so that inputs which all fail the parser's first check fail the test. */
  readonly reaches: readonly string[];
  /** Throws if the property does not hold. Otherwise it names the outcome. */
  check(input: Input): string | Promise<string>;
}

export const property = <Input>(definition: Property<Input>): Property<unknown> => definition;

export function fuzz(subject: string, properties: Readonly<Record<string, Property<unknown>>>): void {
  const durationMs = (1000 * Number(process.env.FUZZ_SECONDS ?? 0)) / Object.keys(properties).length;
  describe(subject, () => {
    for (const [title, { inputs, runs, examples = [], reaches, check }] of Object.entries(properties))
      it(title, async (t) => {
        const outcomes: Record<string, number> = {};
        let executions = 0;
        const counted = fc.asyncProperty(inputs, async (input) => {
          const outcome = await check(input);
          outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
          executions++;
        });
        const deadline = performance.now() + durationMs;
        let seed = Number(process.env.FUZZ_SEED ?? 1);
        for (const example of examples) await check(example);
        // Each batch has its own seed, so a quick run with that seed repeats a failure.
        do await fc.assert(counted, { seed: seed++, numRuns: runs });
        while (performance.now() < deadline);
        t.diagnostic(`execs: ${executions} ${JSON.stringify(outcomes)}`);
        for (const outcome of reaches) assert.ok(outcome in outcomes, `No input led to "${outcome}".`);
      });
  });
}

/** Returns the outcome of `parse`, or the code of its error. Any other error than one of `codes` is a fault. */
export async function outcomeOf(
  codes: readonly ErrorCode[],
  parse: () => string | Promise<string>,
): Promise<string> {
  try {
    return await parse();
  } catch (error) {
    if (!isDekuperError(error) || !codes.includes(error.code)) throw error;
    assert.doesNotMatch(error.message, /\p{Cc}/u, "A stranger's control character would reach a terminal.");
    return error.code;
  }
}
