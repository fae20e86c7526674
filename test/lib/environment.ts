/** What besides the checkout's files decides a suite's result. */
import { existsSync, statSync } from "node:fs";
import { delimiter, resolve } from "node:path";
import { CHROMIUM } from "./needs.ts";
import type { Need } from "./suite.ts";

/** Variables that differ between terminals, logins and npm scripts. Every other one may select what is tested. */
const SESSION_VARIABLES = [
  /^(_|PWD|OLDPWD|SHLVL|COLUMNS|LINES|COLOR|WINDOWID|GPG_TTY|STY|WINDOW)$/,
  /^(SSH_|TMUX|TERM_|ITERM_|KITTY_|GNOME_TERMINAL_|KONSOLE_|WT_|VSCODE_|XDG_SESSION_|DBUS_)/,
  /^(INIT_CWD$|npm_(command|lifecycle_|package_|config_local_prefix|config_loglevel))/,
];

/** Single tests use these without their suite saying so. */
const TOOLCHAIN = ["go", "python3", "gcc", "git", CHROMIUM];

/** Describes Node, the user, the variables and the installed programs, in the same way for all checkouts. */
export function describeEnvironment(needs: readonly Need[] = []): string {
  const folders = (process.env.PATH ?? "")
    .split(delimiter)
    .filter((path) => !path.endsWith("node_modules/.bin"));
  const variables = Object.entries({ ...process.env, PATH: folders.join(delimiter) })
    .filter(([name]) => !SESSION_VARIABLES.some((pattern) => pattern.test(name)))
    .sort();
  const programs = [...TOOLCHAIN, ...needs.flatMap((need) => need.split(":").slice(1))].flatMap((program) =>
    folders
      .map((folder) => resolve(folder, program))
      .filter(existsSync)
      .map((path) => [path, statSync(path).mtimeMs]),
  );
  return JSON.stringify([
    process.version,
    process.platform,
    process.arch,
    process.getuid?.(),
    variables,
    programs,
  ]);
}
