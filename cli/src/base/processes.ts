import { spawn } from "node:child_process";
import { mkdirSync, openSync } from "node:fs";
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
  cwd?: string;
}): DetachedProcess {
  mkdirSync(dirname(options.logFile), { recursive: true });
  const log = openSync(options.logFile, "a", 0o600);
  const child = spawn(options.file, options.args, {
    detached: true,
    windowsHide: true,
    stdio: ["ignore", log, log],
    env: { ...process.env, ...options.env },
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  const identity = child.pid === undefined ? undefined : identify(child.pid);
  if (identity === undefined) {
    throw new DekuperError("COMPONENT_FAILED", `${options.name} did not start (${options.file}).`, {
      details: { log: options.logFile },
    });
  }
  child.unref();
  return { name: options.name, identity, logFile: options.logFile };
}
