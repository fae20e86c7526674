/** Keeps two set-ups from doing the same step at once. A lock lasts until set-up and the step's programs have ended. */
import { spawnSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { uptime } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { cacheDir, isOnPath } from "./machine.mjs";
import { SetupError, say } from "./messages.mjs";

/**
 * @typedef {object} Lock
 * @property {number[]} [descriptors] Open files that a program inherits to hold the lock too.
 * @property {(pid: number) => void} [shareWith] Lets a running program hold the lock too.
 * @property {() => void} release
 */

/** Longest pause between two tries, in milliseconds. Each pause is random, so that two set-ups do not meet again. */
const AGAIN_MS = 400;

/**
 * Runs `step` while no other set-up runs the step of this name.
 * @type {(name: string, step: (lock: Lock) => Promise<void>) => Promise<void>}
 */
export async function withLock(name, step) {
  const path = join(cacheDir, "locks", name);
  const lock = isOnPath("flock") ? kernelLock(`${path}.lock`) : await processIdLock(`${path}.holders`);
  try {
    await step(lock);
  } finally {
    lock.release();
  }
}

/**
 * The lock belongs to the open file, so the kernel frees it, and it holds between containers that share the cache.
 * @type {(file: string) => Lock}
 */
function kernelLock(file) {
  mkdirSync(dirname(file), { recursive: true });
  const descriptor = openSync(file, "a");
  if (!flock(descriptor, "--nonblock")) {
    say(`waiting for another set-up (${file})`);
    flock(descriptor);
  }
  return { descriptors: [descriptor], release: () => closeSync(descriptor) };
}

/**
 * Takes the lock and returns true. With `--nonblock` it returns false if another process holds it.
 * @type {(descriptor: number, ...options: string[]) => boolean}
 */
function flock(descriptor, ...options) {
  const done = spawnSync("flock", ["--exclusive", ...options, "3"], { stdio: ["ignore", 2, 2, descriptor] });
  if (done.status === 0) return true;
  if (done.status === 1 && options.length > 0) return false;
  throw new SetupError(
    `cannot take a lock (flock: ${done.error?.code ?? done.signal ?? done.status}).`,
    "XDG_CACHE_HOME moves the cache to a disk that has locks.",
  );
}

/**
 * For machines without flock. Each holder has a file that is named by its process id. A process writes its own file and
 * then looks for others, so the file of a killed process needs no takeover.
 * @type {(folder: string) => Promise<Lock>}
 */
async function processIdLock(folder) {
  mkdirSync(folder, { recursive: true });
  const own = new Set();
  const shareWith = (pid) => {
    own.add(`${pid}`);
    writeFileSync(join(folder, `${pid}`), "");
  };
  const release = () => {
    for (const pid of own) rmSync(join(folder, pid), { force: true });
  };
  for (let isFirst = true; ; isFirst = false) {
    shareWith(process.pid);
    const holder = readdirSync(folder).find((pid) => !own.has(pid) && holds(folder, pid));
    if (holder === undefined) return { shareWith, release };
    release();
    if (isFirst) say(`waiting for another set-up (${join(folder, holder)})`);
    await sleep(Math.random() * AGAIN_MS);
  }
}

/**
 * Tells whether the process of this file still runs, and deletes the file if it has ended. After a reboot, its id
 * belongs to another process.
 * @type {(folder: string, pid: string) => boolean}
 */
function holds(folder, pid) {
  const file = join(folder, pid);
  const written = /^\d+$/.test(pid) ? statSync(file, { throwIfNoEntry: false })?.mtimeMs : undefined;
  if (written === undefined) return false;
  if (written > Date.now() - uptime() * 1000 && isRunning(Number(pid))) return true;
  rmSync(file, { force: true });
  return false;
}

/**
 * A zombie has ended. It lasts only on Linux, in a container whose first process reaps none.
 * @type {(pid: number) => boolean}
 */
function isRunning(pid) {
  const stat = `/proc/${pid}/stat`;
  try {
    if (existsSync(stat) && readFileSync(stat, "utf8").includes(") Z ")) return false;
    return process.kill(pid, 0);
  } catch (error) {
    return error.code === "EPERM";
  }
}
