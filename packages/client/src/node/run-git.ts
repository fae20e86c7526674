import { execFile } from "node:child_process";

/** Variables with which a caller, such as a hook, points git at its own repository or changes what paths mean. */
const GIT_OVERRIDE_VARIABLES =
  /^GIT_(DIR|WORK_TREE|COMMON_DIR|INDEX_FILE|OBJECT_DIRECTORY|PREFIX|NAMESPACE|\w+_PATHSPECS)$/;

/** Thrown if git is not installed or fails. The message quotes git's error output. */
export class GitError extends Error {
  /** git's exit code, or `ENOENT` if it is not installed. */
  readonly code: number | string | undefined;

  constructor(message: string, code: number | string | undefined) {
    super(message);
    this.code = code;
  }
}

export interface GitOptions {
  readonly input?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** How the output is decoded. Default: UTF-8. */
  readonly encoding?: BufferEncoding;
  readonly signal?: AbortSignal | undefined;
}

/** Runs git without prompts, and returns its output. Throws `GitError`. */
export function runGit(
  args: readonly string[],
  { input = "", env, encoding = "utf8", signal }: GitOptions = {},
): Promise<string> {
  const inherited = Object.entries(process.env).filter(([name]) => !GIT_OVERRIDE_VARIABLES.test(name));
  const options = {
    env: { ...(Object.fromEntries(inherited) as NodeJS.ProcessEnv), GIT_TERMINAL_PROMPT: "0", ...env },
    maxBuffer: Number.POSITIVE_INFINITY,
    encoding,
    signal,
  };
  return new Promise((resolve, reject) => {
    const git = execFile("git", args, options, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout);
      if (signal?.aborted) return reject(signal.reason);
      // git prints the cause first and advice after it, so pick the first error line.
      const lines = stderr.trim().split(/\r?\n/);
      const words = lines.find((line) => /^(fatal|error):|Permission denied/.test(line)) ?? lines.at(-1);
      const silent =
        error.code === "ENOENT" ? "git is not installed" : `git ended with ${error.code ?? error.signal}`;
      reject(new GitError(words?.replace(/\.$/, "") || silent, error.code ?? undefined));
    });
    git.stdin?.on("error", () => undefined).end(input); // git's exit code says why it stopped reading
  });
}
