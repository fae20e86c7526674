import { shellQuote } from "@dekuper/protocol";

/** How the user started this command, so that suggested commands work as printed. */
export interface Invocation {
  /** What the user types to start the CLI, such as `dekuper` or `npx dekuper`. */
  readonly program: string;
  /** The `--market` and `--key` options to append to suggested commands, each with a leading space. */
  readonly options: string;
}

/** The options that select the network and the account, which suggested commands must repeat. */
export type NetworkAndKeyOptions = { readonly [Name in "network" | "key"]?: string | undefined };

export function invocationOf(env: NodeJS.ProcessEnv, options: NetworkAndKeyOptions): Invocation {
  const repeated = (["network", "key"] as const).flatMap((name) => {
    const value = options[name];
    return value === undefined ? [] : [` --${name === "network" ? "market" : name} ${shellQuote(value)}`];
  });
  return { program: detectCommandPrefix(env), options: repeated.join("") };
}

/** Detects from npm's environment variables whether the CLI was started by npx, by an npm script, or directly. */
function detectCommandPrefix({
  npm_command: command,
  npm_lifecycle_event: script,
}: NodeJS.ProcessEnv): string {
  if (command === "exec") return "npx dekuper";
  return script === undefined ? "dekuper" : "npm run -s dekuper --";
}
