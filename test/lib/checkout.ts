/** Reads a checkout's files, and caches what it has learned about each. */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, posix } from "node:path";
import { isSourceCode, type References, referencesIn } from "./references.ts";

/** Tracked and new files, sorted, without those that are deleted or ignored. Undefined outside of a git repository. */
export function listFiles(root: string): string[] | undefined {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8", maxBuffer: Infinity });
  if (status !== 0) return undefined;
  const files = [...new Set(stdout.split("\0"))].filter(
    (file) => file !== "" && existsSync(join(root, file)),
  );
  // An archive that was unpacked into an ignored folder of another repository has no listed files.
  return files.length === 0 ? undefined : files.sort();
}

/** `a/b/c.md` is in `a/b`, `a` and `.`. */
export const foldersOf = (path: string): string[] =>
  path === "." ? [] : [posix.dirname(path), ...foldersOf(posix.dirname(path))];

/** The runner writes this file, so it counts neither as a change nor as an input. */
export const RECORD_FILE = "test/record.json";

export const isWithin = (path: string, folder: string): boolean =>
  folder === "." || path === folder || path.startsWith(`${folder}/`);

export interface FileState {
  /** Differs after any write, even one that restores the content. */
  readonly stamp: string;
  /** Of the content and the executable bit. */
  readonly digest: string;
  readonly references: References;
}

const NO_REFERENCES: References = {
  paths: [],
  mentions: [],
  packages: [],
  importedNames: [],
  exportedNames: [],
};

/** A second write within the resolution of a file system's clock leaves the same time stamp. */
const CLOCK_RESOLUTION_MS = 2_000;

export class Checkout {
  readonly root: string;
  readonly #cacheFile: string;
  #known: Map<string, FileState & { readonly isSettled: boolean }> | undefined;

  constructor(root: string, cacheFolder: string) {
    this.root = root;
    const code = [new URL("references.ts", import.meta.url), new URL("./checkout.ts", import.meta.url)];
    const version = hash("sha256", [root, ...code.map((file) => readFileSync(file))].join());
    this.#cacheFile = join(cacheFolder, `files-${version}.json`);
  }

  /** The files as they are now. Undefined outside of a git repository. */
  snapshot(): ReadonlyMap<string, FileState> | undefined {
    const files = listFiles(this.root);
    if (files === undefined) return undefined;
    const before = this.#known ?? this.#load();
    this.#known = new Map();
    for (const file of files) {
      const stats = statSync(join(this.root, file), { throwIfNoEntry: false });
      if (stats === undefined) continue;
      const [known, stamp] = [before.get(file), `${stats.ino} ${stats.size} ${stats.ctimeMs}`];
      if (known?.isSettled && known.stamp === stamp) {
        this.#known.set(file, known);
        continue;
      }
      const isSettled = Date.now() - stats.ctimeMs > CLOCK_RESOLUTION_MS;
      const content = stats.isFile() ? readFileSync(join(this.root, file)) : "";
      const digest = `${hash("sha256", content, "base64")} ${stats.mode & 0o100}`;
      const isSame = stats.isFile() && known?.digest === digest;
      const references = isSame ? known.references : this.#referencesOf(file, content);
      this.#known.set(file, { stamp, isSettled, digest, references });
    }
    if (files.some((file) => this.#known?.get(file) !== before.get(file))) this.#save();
    return this.#known;
  }

  #referencesOf(file: string, content: Buffer | string): References {
    const path = join(this.root, file);
    if (lstatSync(path).isSymbolicLink())
      return { ...NO_REFERENCES, paths: [posix.join(posix.dirname(file), readlinkSync(path))] };
    return isSourceCode(file) ? referencesIn(file, content.toString()) : NO_REFERENCES;
  }

  #load(): Map<string, FileState & { readonly isSettled: boolean }> {
    try {
      return new Map(JSON.parse(readFileSync(this.#cacheFile, "utf8")));
    } catch {
      return new Map(); // A missing or damaged cache is rebuilt.
    }
  }

  #save(): void {
    const partial = `${this.#cacheFile}.${process.pid}`;
    mkdirSync(dirname(partial), { recursive: true });
    writeFileSync(partial, JSON.stringify([...(this.#known ?? [])]));
    renameSync(partial, this.#cacheFile);
  }
}
