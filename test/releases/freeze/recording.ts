import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import type { User } from "../../kit/user.ts";
import { type Answers, ENTRIES } from "../fixture.ts";
import { isAtLeast, type Release } from "../releases.ts";
import type { Version } from "../version.ts";

/** Collects the files and answers of a fixture in a folder. */
export class Recording {
  readonly version: Version;
  readonly folder: string;
  readonly answers: Answers = {};
  readonly #release: Release;

  constructor(release: Release, version: Version, folder: string) {
    this.#release = release;
    this.version = version;
    this.folder = folder;
  }

  /** Tells whether the release has what came with this version. */
  has(version: string): boolean {
    return isAtLeast(this.#release, version);
  }

  /** Runs a command line, and records its JSON under `line`. `more` has the arguments that differ each time. */
  async ask<Value = Record<string, unknown>>(user: User, line: string, ...more: string[]): Promise<Value> {
    console.log(`dekuper ${line}`);
    const answer = await user.json<Value>(...line.split(" "), ...more);
    this.answers[line] = answer;
    return answer;
  }

  pathOf(entry: keyof typeof ENTRIES, ...parts: string[]): string {
    return join(this.folder, ENTRIES[entry], ...parts);
  }

  /** Copies a file or folder into the fixture, with the exact times of its files. */
  async copy(from: string, entry: keyof typeof ENTRIES, ...parts: string[]): Promise<void> {
    const to = this.pathOf(entry, ...parts);
    mkdirSync(dirname(to), { recursive: true });
    await runCommand("cp", ["--archive", from, to]);
  }
}
