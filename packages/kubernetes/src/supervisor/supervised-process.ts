import { type ChildProcess, spawn } from "node:child_process";
import { appendFile, closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { stopChild } from "../../../protocol/src/node/host/index.ts";
import type { Component } from "../control-plane/components.ts";
import { inNetworkNamespace } from "../network/network.ts";
import type { ComponentStatus } from "../settings.ts";

export interface SupervisionOptions {
  netnsPath: string;
  logDir: string;
  onSpawn?: (pid: number) => void;
  /** Called at each start and each death. */
  onChange: () => void;
  /** Called with the exit of a process that was not asked to stop. */
  onCrash: (name: string, exit: string, restartInMs: number) => void;
}

const FIRST_BACKOFF_MS = 250;
const LONGEST_BACKOFF_MS = 30_000;
/** A process that lived this long starts over with the shortest wait. */
const STEADY_MS = 60_000;

/** Returns the time to wait before restarting a process. */
export function nextBackoff(previousMs: number | undefined, livedMs: number): number {
  if (previousMs === undefined || livedMs >= STEADY_MS) return FIRST_BACKOFF_MS;
  return Math.min(previousMs * 2, LONGEST_BACKOFF_MS);
}

/** Keeps one component running in the cluster's network namespace until `stop`. */
export class SupervisedProcess {
  readonly name: string;
  readonly #component: Component;
  readonly #options: SupervisionOptions;
  #child: ChildProcess | undefined;
  #restarts = 0;
  #backoffMs: number | undefined;
  #stopping = false;
  #restartTimer: NodeJS.Timeout | undefined;

  constructor(component: Component, options: SupervisionOptions) {
    this.name = component.name;
    this.#component = component;
    this.#options = options;
  }

  status(): ComponentStatus {
    return { name: this.name, pid: this.#child?.pid, restarts: this.#restarts };
  }

  start(): void {
    const logFile = join(this.#options.logDir, `${this.name}.log`);
    const log = openSync(logFile, "a");
    const { command, outside, isConfined } = this.#component;
    const [program = "", ...args] = outside ? command : inNetworkNamespace(this.#options.netnsPath, command);
    const startedAt = Date.now();
    // A session of its own: a terminal's Ctrl-C is for the supervisor, which stops its children in order.
    const child = spawn(program, args, {
      env: this.#component.env,
      stdio: isConfined ? ["ignore", "pipe", "pipe"] : ["ignore", log, log],
      detached: true,
    });
    closeSync(log);
    // On a full disk the text is lost, as that of the other components is.
    for (const output of [child.stdout, child.stderr])
      output?.on("data", (text) => appendFile(logFile, text, () => undefined));
    this.#child = child;
    if (child.pid !== undefined) this.#options.onSpawn?.(child.pid);
    let ended = false;
    const onEnd = (exit: string): void => {
      if (ended) return;
      ended = true;
      this.#child = undefined;
      if (!this.#stopping) this.#restartLater(exit, Date.now() - startedAt);
      this.#options.onChange();
    };
    child.on("error", (error) => onEnd(error.message));
    child.on("exit", (code, signal) => onEnd(signal ?? `exit status ${code}`));
    this.#options.onChange();
  }

  /** Stops the process for good. Kills it after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#stopping = true;
    clearTimeout(this.#restartTimer);
    if (this.#child) await stopChild(this.#child, graceMs);
  }

  #restartLater(exit: string, livedMs: number): void {
    this.#backoffMs = nextBackoff(this.#backoffMs, livedMs);
    this.#options.onCrash(this.name, exit, this.#backoffMs);
    this.#restartTimer = setTimeout(() => {
      this.#restarts += 1;
      this.start();
    }, this.#backoffMs);
  }
}
