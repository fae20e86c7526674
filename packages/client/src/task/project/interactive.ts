/** Tasks that wait for their user: a machine for a shell, and JupyterLab. */
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, stringToBytes } from "viem";
import type { SpendingKey } from "../../model/keys.ts";

/** The task's command writes its variables here, once the setup is over. */
const VARIABLES = "/tmp/.dekuper-shell";
const PORT = 8888;

export const SHELL_TASK = {
  command: `export -p >${VARIABLES}.new && mv ${VARIABLES}.new ${VARIABLES}; while :; do sleep 3600; done`,
  /** Shell text for a session: it waits until the setup is over. */
  awaitSetup: `until [ -e ${VARIABLES} ]; do sleep 0.2; done`,
  /** Shell text for a session: it takes the variables that the setup has exported. */
  takeVariables: `. ${VARIABLES}`,
  /** Shell text that becomes the image's best shell. */
  shell: 'exec "$(command -v bash || echo sh)"',
  duration: "2h",
} as const;

export const NOTEBOOK_TASK = {
  command: `jupyter lab --ip 127.0.0.1 --port ${PORT} --no-browser --allow-root --notebook-dir /input`,
  packages: ["jupyterlab"],
  port: PORT,
  duration: "2h",
} as const;

/** Returns the port of the JupyterLab that a command starts. Undefined if it starts none. */
export function notebookPortOf(command: string | readonly string[]): number | undefined {
  const options = /\bjupyter[ -]lab\b(.*)/.exec([command].flat().join(" "))?.[1];
  return options === undefined ? undefined : Number(/--port[ =](\d{1,5})\b/.exec(options)?.[1] ?? PORT);
}

/** Tells from a task's command whether it waits for its user. */
export function interactiveKindOf(command: string | readonly string[]): "shell" | "notebook" | undefined {
  if (notebookPortOf(command) !== undefined) return "notebook";
  return [command].flat().join(" ").includes(SHELL_TASK.command) ? "shell" : undefined;
}

/** Other users of a machine can reach a forwarded port. The token is the same each time, so that its owner can connect again. */
export const notebookTokenOf = (key: SpendingKey, project: string): string =>
  bytesToHex(hmac(sha256, key.reveal(), stringToBytes(`dekuper notebook ${project}`))).slice(2);
