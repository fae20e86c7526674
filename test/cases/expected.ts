import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import type { Outcome } from "@dekuper/protocol";
import { parse } from "yaml";
import type { TestResult } from "../kit/consumer.ts";

/** The expected result of a case: its `expected.yaml`. */
export interface Expected {
  /** The task is refused with this text in the message, before it costs anything. */
  readonly error?: string;
  /** Default: Success. */
  readonly outcome?: Outcome;
  readonly exitCode?: number;
  /** Lines of worker 0's log, in this order; others may stand between them. */
  readonly log?: readonly string[];
  /** Expected files, by their paths in `output/`, each with a text that it contains. */
  readonly files?: Readonly<Record<string, string>>;
  /** Files that must not be in the result. */
  readonly absent?: readonly string[];
  /** Variables of the person who runs the task. */
  readonly env?: Readonly<Record<string, string>>;
}

const fields = ["error", "outcome", "exitCode", "log", "files", "absent", "env"];

/** Reads a case's `expected.yaml`. Without one it must end with `Success`. */
export async function readExpected(path: string): Promise<Expected> {
  const expected: Expected = parse(await readFile(path, "utf8").catch(() => "{}")) ?? {};
  const unknown = Object.keys(expected).filter((field) => !fields.includes(field));
  assert.deepEqual(unknown, [], `${path}: the fields are ${fields.join(", ")}`);
  return expected;
}

/** Compares a result with what was expected. */
export function checkResult(expected: Expected, { statement, log, output }: TestResult): void {
  assert.equal(statement.outcome, expected.outcome ?? "Success", log.slice(-2_000));
  if (expected.exitCode !== undefined) assert.equal(statement.exitCode, expected.exitCode);
  const lines = log.split("\n");
  let from = 0;
  for (const line of expected.log ?? []) {
    const at = lines.indexOf(line, from);
    assert.ok(at >= 0, `the log has no line ${JSON.stringify(line)} there:\n${log.slice(0, 4_000)}`);
    from = at + 1;
  }
  const names = [...output.keys()].join(", ") || "none";
  for (const [path, text] of Object.entries(expected.files ?? {}))
    assert.ok(
      output.get(path)?.includes(text),
      `no ${path} with ${JSON.stringify(text)}; there are: ${names}`,
    );
  for (const path of expected.absent ?? []) assert.ok(!output.has(path), `${path} has come back`);
}
