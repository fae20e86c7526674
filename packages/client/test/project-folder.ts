import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder, writeFiles } from "../../protocol/test/scratch.ts";
import { type FoundInputs, readInputs } from "../src/node/inputs.ts";

/** A folder with a user's files. */
export class Project {
  readonly folder: string;

  /** `files`: their texts by path, or only the paths. Then each file holds its own path. */
  constructor(files: Readonly<Record<string, string>> | readonly string[] = {}) {
    this.folder = join(scratchFolder(), "project");
    mkdirSync(this.folder);
    this.write(files);
  }

  write(files: Readonly<Record<string, string>> | readonly string[]): void {
    writeFiles(
      this.folder,
      Array.isArray(files) ? Object.fromEntries(files.map((path) => [path, path])) : files,
    );
  }

  link(path: string, target: string): void {
    mkdirSync(dirname(join(this.folder, path)), { recursive: true });
    symlinkSync(target, join(this.folder, path));
  }

  git(...args: string[]): string {
    const settings = ["user.name=a", "user.email=a@b", "protocol.file.allow=always"].flatMap((one) => [
      "-c",
      one,
    ]);
    return execFileSync("git", [...settings, ...args], { cwd: this.folder, encoding: "utf8", stdio: "pipe" });
  }

  /** Reads the inputs of a task file that lies in the subfolder `at`. */
  read(inputs: readonly unknown[], { command = "true", at = "." } = {}): Promise<FoundInputs> {
    const file = parseTaskFile(JSON.stringify({ name: "a", command, resources: { duration: "1m" }, inputs }));
    return readInputs(file, join(this.folder, at), join(this.folder, at, "task.yaml"));
  }
}

/** The paths of the files that are sent, sorted. */
export const pathsOf = ({ files }: FoundInputs): string[] => files.map(({ path }) => path).sort();

/** Gives this process a new home folder, so that git reads no settings of the person who runs the tests. */
export function newHome(files: Readonly<Record<string, string>> = {}): string {
  const home = scratchFolder(files);
  for (const name of Object.keys(process.env)) if (/^(GIT_|XDG_)/.test(name)) delete process.env[name];
  Object.assign(process.env, { HOME: home, GIT_CONFIG_NOSYSTEM: "1" });
  return home;
}

/** Runs a function with other environment variables. */
export async function withEnv<Result>(
  env: Readonly<Record<string, string>>,
  run: () => Promise<Result>,
): Promise<Result> {
  const before = { ...process.env };
  Object.assign(process.env, env);
  try {
    return await run();
  } finally {
    for (const name of Object.keys(env)) delete process.env[name];
    Object.assign(process.env, before);
  }
}
