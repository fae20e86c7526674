/**
 * The entry point of the `dekuper` command. It turns SIGINT and SIGTERM into an `AbortSignal`, so that a command can hand
 * over or stop its runs before it exits; a second Ctrl-C exits immediately. Errors that a command throws are printed here,
 * as text or JSON, and mapped to an exit code.
 */

import { DekuperError } from "@dekuper/protocol";
import { CommanderError } from "commander";
import { Interrupt, STANDBY_ENV_VAR, SUPERVISOR_LOG_ENV_VAR } from "./base/interrupt.ts";
import { invocationOf } from "./base/invocation.ts";
import type { Runtime } from "./context/context.ts";
import { runtimeOf } from "./context/handler.ts";
import { exitCodeOf, exitCodes, printError, toDekuperError } from "./output/errors.ts";
import { type Streams, Terminal } from "./output/terminal.ts";
import { buildProgram } from "./program/program.ts";
import { joinUnquotedGpu } from "./task/gpu-flag.ts";
import { disambiguateResumeFlag } from "./task/resume-flag.ts";

const SAME_SIGNAL_MS = 1_000;

/** Runs one command line and returns the exit code. */
export async function main(argv: readonly string[], standby?: Runtime["standby"]): Promise<number> {
  if (standby !== undefined && argv[2] === "standby" && process.env[STANDBY_ENV_VAR] !== undefined)
    return (await import("./program/standby.ts")).standBy(standby, argv.slice(3), runAs);
  const logFile = process.env[SUPERVISOR_LOG_ENV_VAR];
  if (logFile !== undefined && argv[2] === "supervise")
    return (await import("./runs/supervisor/process.ts")).superviseInBackground(logFile);
  const code = await runAs(argv, process, { standby });
  return typeof process.exitCode === "number" ? process.exitCode : code;
}

/** The parts of `process` that a command uses. In a standby process, a proxy for the calling process provides them. */
interface Process extends Streams, Pick<NodeJS.EventEmitter, "on" | "off"> {
  exit(code: number): never;
}

/** Runs one command line with the streams and signals of a process. */
export async function runAs(argv: readonly string[], own: Process, more: Partial<Runtime>): Promise<number> {
  const interrupt = new AbortController();
  let firstAt = 0;
  const onSignal = () => {
    // One Ctrl-C can arrive twice: from the terminal, and from npm, which passes it on.
    const again = interrupt.signal.aborted && performance.now() - firstAt > SAME_SIGNAL_MS;
    if (again) own.exit(exitCodes.interrupted); // a second Ctrl-C exits at once
    firstAt ||= performance.now();
    interrupt.abort(new Interrupt(true));
  };
  const onHangUp = () => interrupt.abort(new Interrupt());
  let holdsRuns = false;
  const holdRuns = () => {
    if (holdsRuns) return;
    holdsRuns = true;
    own.on("SIGHUP", onHangUp);
    own.stderr.on("error", () => undefined); // writes fail once the terminal is closed
  };
  own.on("SIGINT", onSignal);
  own.on("SIGTERM", onSignal);
  // A closed pipe, as with `| head`, is a normal exit. But a command that supervises runs must hand them over first.
  own.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code === "EPIPE" && holdsRuns) onHangUp();
    else if (error.code === "EPIPE") own.exit(0);
  });
  try {
    return await runCommandLine(argv, { ...runtimeOf(interrupt.signal, own), holdRuns, ...more });
  } finally {
    own.off("SIGINT", onSignal);
    own.off("SIGTERM", onSignal);
    own.off("SIGHUP", onHangUp);
  }
}

/** Runs one command line in a runtime; errors are printed, and become the exit code. */
export async function runCommandLine(argv: readonly string[], runtime: Runtime): Promise<number> {
  try {
    if (/(^|,)https?_proxy/i.test(Object.keys(process.env).join()))
      (await import("@dekuper/protocol/node")).useProxy();
    runtime.args = argv.slice(2);
    const args = disambiguateResumeFlag(joinUnquotedGpu(runtime.args));
    await buildProgram(runtime).parseAsync(args, { from: "user" });
    return runtime.exitCode;
  } catch (thrown) {
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return 0; // help or version was asked for
    const own = argv.includes("--") ? argv.slice(0, argv.indexOf("--")) : argv;
    const out = new Terminal(
      runtime.streams,
      own.includes("--events") ? "events" : own.includes("--json"),
      invocationOf(runtime.env, {}),
    );
    if (isGroupAlone(thrown) && !out.json) {
      out.note(runtime.help.trimEnd());
      return exitCodes.usage;
    }
    if (runtime.signal.aborted) {
      out.note("Interrupted.");
      return exitCodes.interrupted;
    }
    const error =
      thrown instanceof CommanderError ? await usageError(thrown, runtime) : toDekuperError(thrown);
    printError(out, error, runtime.env.DEKUPER_DEBUG === "1");
    return exitCodeOf(error);
  }
}

async function usageError(error: CommanderError, runtime: Runtime): Promise<DekuperError> {
  const { usageHintFor } = await import("./program/corrected-line.ts");
  const text = error.message
    .replace(/^error: /, "")
    .replace(/\.?\n\((.*)\)$/, ". $1")
    .replace(/[^.?]$/, "$&.");
  return new DekuperError(
    "USAGE",
    isGroupAlone(error) ? "A command is missing." : `${text[0]?.toUpperCase()}${text.slice(1)}`,
    { hint: usageHintFor(buildProgram(runtime), runtime.args ?? [], error.message, runtime.env) },
  );
}

/** Tells whether the user named a group without a command, such as `dekuper node`. */
function isGroupAlone(thrown: unknown): boolean {
  return thrown instanceof CommanderError && thrown.code === "commander.help";
}
