import { mkdtemp, realpath } from "node:fs/promises";

/**
 * Makes a private folder for pods. Its path must be short, for their Unix sockets, and safe to paste into a shell command. Neither
 * holds for every state folder or TMPDIR, and /tmp is often in memory.
 */
export async function makePodsDir(): Promise<string> {
  return realpath(await mkdtemp("/var/tmp/dekuper-").catch(() => mkdtemp("/tmp/dekuper-")));
}
