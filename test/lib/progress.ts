import { styleText } from "node:util";
import type { SuiteResult } from "./run-suite.ts";
import type { Suite } from "./suite.ts";
import { lineOf, reportOf } from "./summary.ts";
import type { TestRunOptions } from "./test-run.ts";

export interface ProgressOptions {
  /** Whether to print all output of the suites, each line after its suite's name. */
  readonly isVerbose: boolean;
  /** Whether a suite's failures follow its row. */
  readonly showsFailures: boolean;
}

/** Prints a row for each suite that ends. In a terminal, a last line names those that are running. */
export function progress({
  isVerbose,
  showsFailures,
}: ProgressOptions): Pick<TestRunOptions, "onStart" | "onOutput" | "onResult"> {
  const { stdout } = process;
  /** The running suites, each with its incomplete last line. */
  const running = new Map<Suite, string>();
  const print = (lines: readonly string[]): void => {
    if (stdout.isTTY) stdout.write("\r\u001b[K");
    for (const line of lines) stdout.write(`${line}\n`);
    if (!stdout.isTTY || running.size === 0) return;
    const status = `...  ${[...running.keys()].map(({ name }) => name).join(", ")}`;
    stdout.write(styleText("dim", status.slice(0, (stdout.columns || 80) - 1)));
  };
  const onOutput = (suite: Suite, text: string): void => {
    if (!isVerbose) return;
    const lines = `${running.get(suite)}${text}`.split("\n");
    running.set(suite, lines.pop() ?? "");
    print(lines.map((line) => `${styleText("dim", `${suite.name} |`)} ${line}`));
  };
  return {
    onOutput,
    onStart(suite: Suite): void {
      running.set(suite, "");
      print([]);
    },
    onResult(result: SuiteResult): void {
      if (running.get(result.suite)) onOutput(result.suite, "\n");
      running.delete(result.suite);
      print([lineOf(result), ...(showsFailures && result.report !== "" ? [reportOf(result)] : [])]);
    },
  };
}
