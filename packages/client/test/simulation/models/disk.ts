import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { createDiskFiles } from "../../../src/node/host/files.ts";
import type { Host } from "../../../src/run/host.ts";
import type { Origin } from "../../../src/run/record.ts";
import { Machine } from "../machine.ts";
import type { Program } from "../program.ts";

/** A machine whose checkpoints and results are in real folders, written by the SDK's own code. */
export class DiskMachine extends Machine {
  readonly state: string;
  /** The project in which the next process starts. */
  here: Origin = {};

  constructor(state: string) {
    super();
    this.state = state;
  }

  override hostOf(program: Program): Host {
    const { here } = this;
    const host = super.hostOf(program);
    const files = { ...createDiskFiles(this.state, host.store, {}), pinInputs: host.files.pinInputs };
    return { ...host, files, here: () => here };
  }
}

/** The fake clock moves on as soon as no promise is ready, so the disk must answer at once. A seed then repeats its history. */
export function makeDiskSynchronous(): void {
  for (const name of Object.keys(fs.promises)) {
    const call: unknown = Reflect.get(fs, `${name}Sync`);
    if (typeof call === "function")
      Reflect.set(fs.promises, name, async (...args: unknown[]) => call(...args));
  }
  Reflect.set(fs.promises, "open", async (...args: Parameters<typeof fs.openSync>) => {
    const fd = fs.openSync(...args);
    type Range = [bytes: Uint8Array, offset: number, length: number, position: number];
    return {
      fd,
      read: async (...range: Range) => ({ bytesRead: fs.readSync(fd, ...range) }),
      write: async (...range: Range) => ({ bytesWritten: fs.writeSync(fd, ...range) }),
      stat: async () => fs.fstatSync(fd),
      close: async () => fs.closeSync(fd),
    };
  });
  Reflect.set(fs, "createReadStream", async function* (path: string, { start = 0 }: { start?: number } = {}) {
    yield fs.readFileSync(path).subarray(start);
  });
  syncBuiltinESMExports();
}
