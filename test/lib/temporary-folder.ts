import { existsSync, statSync } from "node:fs";
import { chmod, glob, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { identify, isAlive, type ProcessIdentity } from "@dekuper/protocol/host";
import { endAllOf, leftOf } from "./leftovers.ts";

/** Files that programs cache in the temporary folder on purpose. */
const CACHES = /\/(node-compile-cache|tsx-\d+|\.org\.chromium\.[^/]*)$/;
const PREFIX = join(tmpdir(), "dk-");
/** Linux keeps files here in memory. */
const MEMORY = "/dev/shm";
const PREFIX_IN_MEMORY = existsSync(MEMORY) ? join(MEMORY, "dk-") : PREFIX;
/** Ends the name of the file beside the folder that names the test run's process. */
const OWNER = ".owner";

/** The temporary folder of one suite. A short path: unix sockets lie in it. */
export class TemporaryFolder {
  readonly path: string;

  private constructor(path: string) {
    this.path = path;
  }

  static async create(isInMemory = false): Promise<TemporaryFolder> {
    const path = await mkdtemp(isInMemory ? PREFIX_IN_MEMORY : PREFIX);
    await writeFile(path + OWNER, JSON.stringify(identify(process.pid)));
    // Some tests run as a user without rights.
    await chmod(path, 0o1777);
    return new TemporaryFolder(path);
  }

  /** Removes the folders of this user's test runs that were killed, and ends what still runs in them. Returns their paths. */
  static async sweep(): Promise<string[]> {
    const swept: string[] = [];
    for await (const file of glob(
      [...new Set([PREFIX, PREFIX_IN_MEMORY])].map((prefix) => `${prefix}*${OWNER}`),
    )) {
      if (statSync(file, { throwIfNoEntry: false })?.uid !== process.getuid?.()) continue;
      // Another run may be about to write the file, or may have removed it.
      const owner = await readFile(file, "utf8").catch(() => "");
      if (owner === "" || isAlive(JSON.parse(owner) as ProcessIdentity)) continue;
      const folder = new TemporaryFolder(file.slice(0, -OWNER.length));
      await folder.remove();
      swept.push(folder.path);
    }
    return swept;
  }

  /** Ends what runs in the folder, removes it, and returns what was left, in words: files, mounts and processes. */
  async remove(): Promise<string[]> {
    const left = (await leftOf(this.path)).filter((line) => !CACHES.test(line));
    await endAllOf(this.path);
    // A mount may show files that are not ours to delete.
    if ((await readFile("/proc/self/mountinfo", "utf8")).includes(` ${this.path}/`)) return left;
    for (const path of [this.path, this.path + OWNER])
      await rm(path, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    return left;
  }
}
