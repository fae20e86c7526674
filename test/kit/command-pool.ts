/**
 * Runs command lines in processes that have already loaded the command, which is most of what a short one costs. Each line still
 * goes through the launcher, with its own folder, variables and streams, and ends when nothing is left on the event loop.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { type CommandLine, END_OF_OUTPUT } from "./command-worker.ts";

/** A process reads these variables only once. */
const READ_AT_START = /^(NODE_|SSL_|XDG_CACHE_|DEKUPER_(CACHE|DEBUG))|^(HOME|TZ)$|_proxy$/i;
/** An idle process holds about 200 MB. */
const MAX_IDLE = 4;

const idle = new Set<ChildProcess>();
let isEnabled = false;

/**
 * Lets each `User` of this test file run the checkout's command in the pool, except on a terminal. Not for tests of the command's
 * start, its standby or its use of resources, nor where a pid must be gone after the command.
 */
export function reuseCommandProcesses(): void {
  isEnabled = true;
}

/** Tells whether a command with these additional variables may run in the pool. */
export const mayUsePool = (env: object): boolean =>
  isEnabled && !Object.keys(env).some((name) => READ_AT_START.test(name));

/** Starts a command line, and returns a stand-in for its process. After any signal but SIGINT, that is not used again. */
export function startInPool(line: CommandLine): ChildProcess {
  const [worker = startWorker(line.env)] = idle;
  idle.delete(worker);
  setReferenced(worker, true);
  let isReusable = true;
  const command = Object.assign(new EventEmitter(), {
    pid: worker.pid,
    stdout: new PassThrough(),
    stderr: new PassThrough(),
    exitCode: null as number | null,
    kill(signal?: NodeJS.Signals): boolean {
      if (command.exitCode !== null) return false;
      isReusable &&= signal === "SIGINT";
      return worker.kill(signal);
    },
  });
  const end = (exitCode: number | null): void => {
    command.exitCode = exitCode;
    setImmediate(() => command.emit("close", exitCode));
  };
  worker.once("close", end).send(line);
  const outputs = (["stdout", "stderr"] as const).map((name) => relay(worker[name] as Socket, command[name]));
  void Promise.all(outputs).then(([exitCode = null]) => {
    worker.off("close", end);
    setReferenced(worker, false);
    if (isReusable && idle.size < MAX_IDLE) idle.add(worker);
    else worker.kill("SIGKILL");
    end(exitCode);
  });
  return command as unknown as ChildProcess;
}

/** Passes on what one command line prints, and returns its exit code. */
function relay(from: Socket, to: PassThrough): Promise<number> {
  const { promise, resolve } = Promise.withResolvers<number>();
  const onData = (bytes: Buffer): void => {
    const at = bytes.indexOf(END_OF_OUTPUT);
    if (at < 0) return void to.write(bytes);
    from.off("data", onData);
    to.end(bytes.subarray(0, at));
    resolve(Number(bytes.subarray(at + END_OF_OUTPUT.length).toString()));
  };
  from.on("data", onData);
  return promise;
}

function startWorker(env: NodeJS.ProcessEnv): ChildProcess {
  const worker = spawn(process.execPath, [join(import.meta.dirname, "command-worker.ts")], {
    env,
    stdio: ["ignore", "pipe", "pipe", "ipc"],
    detached: true,
  });
  return worker.once("exit", () => idle.delete(worker));
}

/** An idle process does not keep the test alive, and ends with it. */
function setReferenced(worker: ChildProcess, isReferenced: boolean): void {
  for (const handle of [worker, worker.channel, worker.stdout as Socket, worker.stderr as Socket])
    handle?.[isReferenced ? "ref" : "unref"]();
}
