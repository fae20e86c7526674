/** Interactive tasks: an idle pod to open a shell in, and a JupyterLab server. */
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, stringToBytes } from "viem";
import type { SpendingKey } from "../model/keys.ts";

/** The file to which the task's command writes its environment once the setup has finished. */
const SHELL_ENV_FILE = "/tmp/.dekuper-shell";
const JUPYTER_PORT = 8888;

export const SHELL_TASK = {
  command: `export -p >${SHELL_ENV_FILE}.new && mv ${SHELL_ENV_FILE}.new ${SHELL_ENV_FILE}; while :; do sleep 3600; done`,
  /** Shell code that makes a session wait until the setup has finished. */
  awaitSetup: `until [ -e ${SHELL_ENV_FILE} ]; do sleep 0.2; done`,
  /** Shell code that loads the variables exported by the setup into a session. */
  takeVariables: `. ${SHELL_ENV_FILE}`,
  /** Shell code that starts bash, or sh if the image has no bash. */
  shell: 'exec "$(command -v bash || echo sh)"',
  duration: "2h",
} as const;

export const NOTEBOOK_TASK = {
  command: `jupyter lab --ip 127.0.0.1 --port ${JUPYTER_PORT} --no-browser --allow-root --notebook-dir /input`,
  packages: ["jupyterlab"],
  port: JUPYTER_PORT,
  duration: "2h",
} as const;

/** Returns the port of the JupyterLab that a command starts. Undefined if it starts none. */
export function notebookPortOf(command: string | readonly string[]): number | undefined {
  const options = /\bjupyter[ -]lab\b(.*)/.exec([command].flat().join(" "))?.[1];
  return options === undefined
    ? undefined
    : Number(/--port[ =](\d{1,5})\b/.exec(options)?.[1] ?? JUPYTER_PORT);
}

/** Returns the kind of interactive task that a command starts, or undefined if it is not interactive. */
export function interactiveKindOf(command: string | readonly string[]): "shell" | "notebook" | undefined {
  if (notebookPortOf(command) !== undefined) return "notebook";
  return [command].flat().join(" ").includes(SHELL_TASK.command) ? "shell" : undefined;
}

/**
 * Derives JupyterLab's access token, which is needed because other local users can reach a forwarded port. The token is
 * deterministic so that its owner can reconnect.
 */
export const notebookTokenOf = (key: SpendingKey, project: string): string =>
  bytesToHex(hmac(sha256, key.reveal(), stringToBytes(`dekuper notebook ${project}`))).slice(2);
