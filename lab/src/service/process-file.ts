import { rmSync } from "node:fs";
import { identify, isAlive, livingProcessIn, terminate } from "@dekuper/protocol/host";
import { writePrivateFile } from "../../../cli/src/plugin-api.ts";

/** A pid file that never mistakes a later process with the same pid for its own. */
export class ProcessFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** The process's id, while it lives. */
  get pid(): number | undefined {
    return livingProcessIn(this.#path)?.pid;
  }

  remember(pid: number | undefined): void {
    const identity = pid === undefined ? undefined : identify(pid);
    if (identity !== undefined) writePrivateFile(this.#path, JSON.stringify(identity));
  }

  isRunning(): boolean {
    return this.pid !== undefined;
  }

  /** Ends the process with SIGTERM, and with SIGKILL after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    const identity = livingProcessIn(this.#path);
    if (identity !== undefined) await terminate(identity.pid, () => isAlive(identity), graceMs);
    rmSync(this.#path, { force: true });
  }
}
