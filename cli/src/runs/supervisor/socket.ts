/**
 * How runs reach the background supervisor. It listens in a new folder that only this user can enter, and names that socket in a file of
 * the state folder. A command sends one line of JSON, and gets one back once the supervisor has claimed the runs.
 */

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir, uptime } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { tryParseJson } from "@dekuper/protocol";
import { writeFileAtomically } from "@dekuper/protocol/host";
import type { Hex } from "viem";
import { identify, isAlive, type ProcessIdentity } from "../../base/processes.ts";
import type { StandbyLaunch } from "../standby-launch.ts";
import type { Variables } from "./identity.ts";

/** A socket's path may have about 100 bytes. */
const MAX_TEMPORARY_FOLDER_BYTES = 64;
/** A supervisor that takes longer than this to answer, in milliseconds, may be suspended. Another one then starts beside it. */
const ANSWER_TIMEOUT_MS = 30_000;

export interface HandOver {
  readonly ids: readonly Hex[];
  /** The variables of the shell that hands the runs over, which hold their logins. They are never written to a file. */
  readonly env: Variables;
  /** The file that gets the supervisor's messages about these runs. */
  readonly logFile: string;
  /** How to start a standby, if a run keeps its machine. */
  readonly standby?: StandbyLaunch | undefined;
}

interface Notice {
  readonly process: ProcessIdentity;
  readonly socket: string;
}

/** Returns the file in which the supervisor of this identity names its socket. */
export const noticeFileOf = (folder: string, identity: string): string =>
  join(folder, "supervisors", `${identity}.address`);

function readNotice(file: string): Notice | undefined {
  try {
    return tryParseJson<Notice>(readFileSync(file, "utf8"));
  } catch {
    return undefined; // no supervisor runs
  }
}

/** Returns the process that has taken the runs, or undefined if no supervisor answers. */
export async function sendToSupervisor(file: string, runs: HandOver): Promise<ProcessIdentity | undefined> {
  const notice = readNotice(file);
  // Anybody could listen at the address of a dead one.
  if (notice === undefined || !isAlive(notice.process)) return undefined;
  const socket = connect(notice.socket).setTimeout(ANSWER_TIMEOUT_MS);
  const isTaken = await new Promise<boolean>((resolve) => {
    socket.on("data", () => resolve(true));
    for (const event of ["error", "timeout", "close"]) socket.on(event, () => resolve(false));
    socket.write(`${JSON.stringify(runs)}\n`);
  });
  socket.destroy();
  return isTaken ? notice.process : undefined;
}

/** Clears up after a supervisor that was killed. Returns true if that happened since this machine has started. */
export function removeKilledSupervisor(file: string): boolean {
  const notice = readNotice(file);
  if (notice === undefined || isAlive(notice.process)) return false;
  const isOfThisBoot = statSync(file).mtimeMs > Date.now() - 1000 * uptime();
  if (isOfThisBoot) removeSocket(notice.socket);
  return isOfThisBoot;
}

function removeSocket(socket: string): void {
  if (process.platform !== "win32") rmSync(dirname(socket), { recursive: true, force: true });
}

function newSocketPath(): string {
  if (process.platform === "win32") return `\\\\.\\pipe\\dekuper-${randomUUID()}`;
  const parent = Buffer.byteLength(tmpdir()) > MAX_TEMPORARY_FOLDER_BYTES ? "/tmp" : tmpdir();
  return join(mkdtempSync(join(parent, "dekuper-supervisor-")), "socket");
}

/** Passes each hand-over to `take`, until the returned function is called. */
export async function listenForRuns(
  file: string,
  take: (runs: HandOver) => Promise<void>,
): Promise<() => void> {
  const socket = newSocketPath();
  let isOpen = true;
  const server = createServer((caller) => {
    const serve = async (line: string): Promise<void> => {
      if (!isOpen) return void caller.destroy();
      await take(JSON.parse(line));
      caller.end("{}\n");
    };
    caller.on("error", () => undefined); // a caller that is gone needs no answer
    createInterface({ input: caller })
      .on("error", () => undefined)
      .once("line", (line) => serve(line).catch(() => caller.destroy()));
  });
  await once(server.listen(socket), "listening");
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  writeFileAtomically(file, JSON.stringify({ process: identify(process.pid), socket }), { flush: false });
  return () => {
    isOpen = false;
    if (readNotice(file)?.socket === socket) rmSync(file, { force: true });
    server.close();
    removeSocket(socket);
  };
}
