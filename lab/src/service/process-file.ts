import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { identify, isAlive, signalProcess } from "@dekuper/kubernetes/processes";
import { writeFileAtomically } from "../../../cli/src/write-whole.ts";
import { lockHolder } from "../../../devnet/kubernetes/src/machine/file-lock.ts";

/** A pid file that never mistakes a later process with the same pid for its own. */
export class ProcessFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** The process's id, while it lives. */
  get pid(): number | undefined {
    return lockHolder(this.#path)?.pid;
  }

  remember(pid: number | undefined): void {
    const identity = pid === undefined ? undefined : identify(pid);
    if (identity !== undefined) writeFileAtomically(this.#path, JSON.stringify(identity));
  }

  isRunning(): boolean {
    return this.pid !== undefined;
  }

  /** Ends the process with SIGTERM, and with SIGKILL after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    const identity = lockHolder(this.#path);
    if (identity !== undefined) {
      signalProcess(identity.pid, "SIGTERM");
      for (const deadline = Date.now() + graceMs; isAlive(identity); await sleep(20))
        if (Date.now() > deadline) signalProcess(identity.pid, "SIGKILL");
    }
    rmSync(this.#path, { force: true });
  }
}
