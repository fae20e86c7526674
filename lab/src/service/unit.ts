/** The text of a systemd unit, quoted as systemd.syntax(7) and systemd.service(5) require. */
import { DekuperError } from "@dekuper/protocol";

export interface Unit {
  /** Without `.service`. */
  readonly name: string;
  readonly description: string;
  /** The program's absolute path, and its arguments. */
  readonly command: readonly string[];
  /** Every local account can read these, so they must hold no secret. */
  readonly env?: Readonly<Record<string, string>>;
  /** A unit that starts after this one, and stops before it. */
  readonly before?: string;
  /** A unit that starts before this one, and stops after it. */
  readonly after?: string;
  /** More lines of `[Service]`, verbatim. They override the defaults. */
  readonly settings?: Readonly<Record<string, string>>;
}

/** Whether the system's service manager runs a unit, or a user's own. */
export type Scope = "system" | "user";

/** `mixed` sends SIGTERM to the main process alone, which then stops its children in order. */
const DEFAULT_SETTINGS = { Type: "exec", Restart: "always", RestartSec: "5", KillMode: "mixed" };

export function renderUnit(
  { description, command, env = {}, before, after, settings }: Unit,
  scope: Scope,
): string {
  const [program = "", ...args] = command;
  if (!/^\/[^\p{Cc}"'\\]+$/u.test(program))
    throw new DekuperError("PATH_INVALID", `systemd cannot start ${JSON.stringify(program)}.`, {
      hint: "Move that program to an absolute path without quotes or backslashes.",
    });
  // systemd expands variables only in arguments.
  const words = [program, ...args.map((arg) => arg.replaceAll("$", () => "$$"))];
  return [
    "[Unit]",
    `Description=${description.replace(/[\p{Cc}\\]/gu, " ").replaceAll("%", "%%")}`,
    ...(scope === "system"
      ? ["Wants=network-online.target", "After=network-online.target time-sync.target"]
      : []),
    ...(before === undefined ? [] : [`Before=${before}`]),
    ...(after === undefined ? [] : [`After=${after}`]),
    "StartLimitIntervalSec=0",
    "",
    "[Service]",
    `ExecStart=${words.map(quote).join(" ")}`,
    ...Object.entries(env).map(([name, value]) => `Environment=${quote(`${name}=${value}`)}`),
    ...Object.entries({ ...DEFAULT_SETTINGS, ...settings }).map(([name, value]) => `${name}=${value}`),
    "",
    "[Install]",
    `WantedBy=${scope === "system" ? "multi-user" : "default"}.target`,
    "",
  ].join("\n");
}

/** Returns what systemd would start for a text of `renderUnit`. */
export function parseUnit(text: string): Required<Pick<Unit, "command" | "env">> {
  const wordsOf = (setting: string) =>
    text
      .split("\n")
      .filter((line) => line.startsWith(`${setting}=`))
      .flatMap((line) => line.slice(setting.length + 1).match(/"(?:\\.|[^"\\])*"|\S+/g) ?? [])
      .map(unquote);
  const [program = "", ...args] = wordsOf("ExecStart");
  return {
    command: [program, ...args.map((arg) => arg.replaceAll("$$", "$"))],
    env: Object.fromEntries(wordsOf("Environment").map((word) => word.split(/=(.*)/s, 2))),
  };
}

// JSON's escapes are a subset of systemd's.
const quote = (word: string): string =>
  /^[\w@+=:,./-]+$/.test(word) ? word : JSON.stringify(word).replaceAll("%", "%%");

const unquote = (word: string): string =>
  (word.startsWith('"') ? JSON.parse(word) : word).replaceAll("%%", "%");
