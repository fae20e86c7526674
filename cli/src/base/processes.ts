import { spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync } from "node:fs";
import { dirname } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { identify, type ProcessIdentity } from "@dekuper/protocol/host";

export { identify, isAlive, type ProcessIdentity } from "@dekuper/protocol/host";

/** A process that was started to outlive this one. */
export interface DetachedProcess {
  readonly name: string;
  readonly identity: ProcessIdentity;
  readonly logFile: string;
}

/** Starts a process that outlives this one, with its output in a log file. */
export function startDetached(options: {
  name: string;
  file: string;
  args: readonly string[];
  logFile: string;
  env?: Readonly<Record<string, string>>;
  /** The process's whole environment. Without it, the process gets this one's, and `env`. */
  ownEnv?: Readonly<Record<string, string>>;
  cwd?: string;
  /** What the process reads from its stdin. */
  input?: string;
}): DetachedProcess {
  mkdirSync(dirname(options.logFile), { recursive: true });
  const log = openSync(options.logFile, "a", 0o600);
  const child = spawn(options.file, options.args, {
    detached: true,
    windowsHide: true,
    stdio: [options.input === undefined ? "ignore" : "pipe", log, log],
    env: (options.ownEnv ?? { ...process.env, ...options.env }) as NodeJS.ProcessEnv,
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  closeSync(log);
  // The caller notices that the process is missing or has ended.
  child
    .on("error", () => undefined)
    .stdin?.on("error", () => undefined)
    .end(options.input);
  const identity = child.pid === undefined ? undefined : identify(child.pid);
  if (identity === undefined) {
    throw new DekuperError("COMPONENT_FAILED", `${options.name} did not start (${options.file}).`, {
      details: { log: options.logFile },
    });
  }
  child.unref();
  return { name: options.name, identity, logFile: options.logFile };
}
