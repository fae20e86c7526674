/**
 * A market that was started with sudo lives in root's home. This gives the user who typed the command a copy of its network file,
 * so that they order as themselves: with their own files, logins and git settings, and with results that belong to them.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { chownSync, existsSync, mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stateFolder } from "../../../cli/src/plugin-api.ts";
import { NetworkState, type SharedFolder } from "./state.ts";

export interface SudoUser {
  readonly uid: number;
  readonly gid: number;
}

export function sudoUserOf({ SUDO_UID, SUDO_GID }: NodeJS.ProcessEnv): SudoUser | undefined {
  const [uid, gid] = [Number(SUDO_UID), Number(SUDO_GID)];
  return process.getuid?.() === 0 && uid > 0 && gid >= 0 ? { uid, gid } : undefined;
}

/** Uses the user's own state folder, unless `home` is empty, or that folder has a market or cannot be written. */
export function shareMarket(state: NetworkState, user: SudoUser, home = homeOf(user)): SharedFolder {
  const copyTo = (dir: string): boolean =>
    runAs(
      user,
      'umask 077; set -C; mkdir -p "$1" && cat > "$2"',
      [dir, new NetworkState(dir).networkFile],
      readFileSync(state.networkFile),
    );
  let dir = stateFolder({}, "linux", home);
  if (!home || !copyTo(dir)) {
    dir = mkdtempSync(join(tmpdir(), "dekuper-market-"));
    chownSync(dir, user.uid, user.gid);
    copyTo(dir);
  }
  const shared = { ...user, dir };
  state.update((record) => ({ ...record, shared }));
  return shared;
}

/** Removes the copy and the user's records of its runs. It spares the file of a market that the user has started there since. */
export function unshareMarket({ dir, ...user }: SharedFolder, runs: string): void {
  const { networkFile, recordFile } = new NetworkState(dir);
  runAs(user, 'rm -rf "$1"; [ -e "$3" ] || rm -f "$2"; rmdir "$4/runs" "$4"', [
    runs,
    networkFile,
    recordFile,
    dir,
  ]);
}

/** Tells whether a folder has only the copy of a market that root runs. */
export const isShared = ({ networkFile, recordFile }: NetworkState): boolean =>
  existsSync(networkFile) && !existsSync(recordFile);

export function giveTo({ uid, gid }: SudoUser, folder: string): void {
  execFileSync("chown", ["--recursive", "--no-dereference", `${uid}:${gid}`, folder]);
}

function homeOf({ uid }: SudoUser): string {
  return spawnSync("getent", ["passwd", String(uid)], { encoding: "utf8" }).stdout?.split(":")[5] ?? "";
}

/** Root would follow the user's links anywhere, and may not write a home on NFS. */
function runAs(user: SudoUser, script: string, args: readonly string[], input?: Uint8Array): boolean {
  return spawnSync("/bin/sh", ["-c", script, "sh", ...args], { ...user, cwd: "/", input }).status === 0;
}
