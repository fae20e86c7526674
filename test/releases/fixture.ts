/**
 * A release's fixture is an archive of what its own programs have stored, and of what they have read back from it.
 * `freeze/main.ts` writes it, and `tar --zstd -xf` opens it. Its keys and passwords belong to markets that are gone.
 */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { constants, zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import type { Release } from "./releases.ts";

/** The entries of a fixture. */
export const ENTRIES = {
  /** A consumer's state folder and project, with results and key file. */
  state: "state",
  project: "project",
  /** A folder for each provider, with its keystore and its daemon's state folder. */
  nodes: "nodes",
  /** The backup of the first provider. */
  nodeBackup: "node-backup.tar",
  /** What `node init` has written. */
  newNode: "new-node",
  /** Anvil's dump of the chain. */
  chain: "chain.json",
  /** A lab's backups, and the state folder of a member. */
  lab: "lab",
  /** The `CHECKPOINT_DIR` of `training.py`. */
  torch: "torch",
  /** What the release's command has printed with `--json`: see `Answers`. */
  answers: "answers.json",
} as const;

/** The JSON of each command line, such as `allowance list`. */
export type Answers = Record<string, unknown>;

/** The value of the secret `TOKEN`, which most runs have. */
export const TOKEN = "a made-up token";

/** The password of the lab's encrypted backup. */
export const BACKUP_PASSWORD = "correct horse battery";

const MAX_BYTES = 2 ** 28;

export const fixtureFile = ({ version }: Release): string =>
  join(import.meta.dirname, "fixtures", `${version}.tar.zst`);

/** Returns the archive of a folder, before compression. The pax format preserves the exact times of files. */
export const archiveOf = (folder: string): Buffer =>
  execFileSync(
    "tar",
    ["--create", "--format=pax", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "."],
    { cwd: folder, maxBuffer: MAX_BYTES },
  );

export function writeFixture(release: Release, archive: Buffer): void {
  const params = { [constants.ZSTD_c_compressionLevel]: 19 };
  writeFileSync(fixtureFile(release), zstdCompressSync(archive, { params }), { flag: "wx" });
}

export interface Fixture {
  /** Returns a path in a fresh copy, which a test may change. */
  path(entry: keyof typeof ENTRIES, ...parts: string[]): string;
  /** Returns what the release has printed for a command line. */
  answer<Value>(line: string): Value;
  /** When it was frozen, in Unix milliseconds. */
  readonly frozenAt: number;
}

export function openFixture(release: Release): Fixture {
  const folder = scratchFolder();
  const input = zstdDecompressSync(readFileSync(fixtureFile(release)));
  execFileSync("tar", ["--extract", "--no-same-owner"], { cwd: folder, input });
  const answers: Answers = JSON.parse(readFileSync(join(folder, ENTRIES.answers), "utf8"));
  return {
    path: (entry, ...parts) => join(folder, ENTRIES[entry], ...parts),
    answer: <Value>(line: string): Value => {
      if (!(line in answers)) throw new Error(`Release ${release.version} has no answer to \`${line}\`.`);
      return answers[line] as Value;
    },
    frozenAt: Number(answers.frozenAt),
  };
}
