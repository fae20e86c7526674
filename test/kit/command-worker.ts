/** A process of `command-pool.ts`. It runs one command line at a time. */

import { once } from "node:events";
import { Readable } from "node:stream";

export interface CommandLine {
  /** The launcher, and its arguments. */
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

/** Follows a command's output on both streams, in one write with the exit code. */
export const END_OF_OUTPUT = "\0dekuper-test-exit:";

let count = 0;

async function run({ args, cwd, env }: CommandLine): Promise<void> {
  process.chdir(cwd);
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, env);
  process.argv = [process.execPath, ...args];
  Object.defineProperty(process, "stdin", { value: Readable.from([]), configurable: true });

  process.channel?.unref();
  await import(`${args[0]}?${count++}`); // the query makes Node evaluate the launcher again
  await once(process, "beforeExit");
  process.channel?.ref();

  process.chdir("/");
  for (const stream of [process.stdout, process.stderr]) {
    for (const event of ["error", "drain", "resize"]) stream.removeAllListeners(event);
    stream.write(`${END_OF_OUTPUT}${process.exitCode ?? 0}`);
  }
  process.exitCode = undefined;
}

if (import.meta.main) {
  process.on("message", run).on("disconnect", () => process.exit());
  process.on("SIGINT", () => undefined); // it may arrive just after the command that it was meant for
}
