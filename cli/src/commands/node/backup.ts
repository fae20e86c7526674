import { createReadStream, createWriteStream, existsSync, renameSync, rmSync } from "node:fs";
import { PassThrough, type Readable, type Writable } from "node:stream";
import { finished } from "node:stream/promises";
import { DekuperError, formatBytes, shellQuote } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { plural } from "../../output/format.ts";
import { loadDaemon } from "./daemon.ts";
import { isRunning } from "./leases.ts";
import { helmReleaseOf, loadOwnNode } from "./own-node.ts";

/** `dekuper node backup FILE`: saves the node's key and state to a file, or to stdout for `-`. */
export const backup: Handler<{ config: string }> = async (context, [file = ""], options) => {
  const { writeBackup } = await loadDaemon();
  const { config, address } = await loadOwnNode(context, options.config);
  const { stdout } = context.out.streams;
  if (file === "-" && (stdout.isTTY === true || context.out.json))
    throw new DekuperError("USAGE", "A backup cannot go to a terminal, or beside JSON.", {
      hint: "Redirect it into a file, and give `kubectl exec` no -t.",
    });
  const write = (to: Writable) => writeBackup(config, to, context.signal);
  const bytes = await (file === "-" ? write(stdout) : writeBackupFile(file, write));
  return {
    json: { node: address, file, bytes },
    print: (out) =>
      out.tell(`Saved ${formatBytes(bytes)} of ${address}. The backup has the node's key: keep it secret.`),
  };
};

/** Writes to a temporary file and renames it, so that an existing backup survives until the new one is complete. */
async function writeBackupFile(file: string, write: (to: Writable) => Promise<number>): Promise<number> {
  const draft = `${file}.${process.pid}.draft`;
  const to = createWriteStream(draft, { mode: 0o600, flush: true });
  try {
    const [bytes] = await Promise.all([write(to).finally(() => to.end()), finished(to)]);
    renameSync(draft, file);
    return bytes;
  } finally {
    rmSync(draft, { force: true });
  }
}

/** `dekuper node restore FILE`: stages a backup, which the daemon loads the next time it starts. */
export const restore: Handler<{ config: string }> = async (context, [file = ""], options) => {
  if (file !== "-") {
    if (!existsSync(file)) throw new DekuperError("PATH_INVALID", `There is no file ${file}.`);
    return restoreFrom(context, () => createReadStream(file), options);
  }
  const { stdin } = context.out.streams;
  try {
    return await restoreFrom(context, () => stdin.pipe(new PassThrough()), options);
  } finally {
    // `kubectl exec` never returns if the command leaves its input unread.
    if (stdin.isTTY !== true && !context.signal.aborted) stdin.unpipe().resume();
  }
};

async function restoreFrom(
  context: CommandContext,
  open: () => Readable,
  options: { readonly config: string },
): Promise<CommandResult> {
  const { loadConfig, stageBackup } = await loadDaemon();
  const config = loadConfig(options.config, context.env);
  const present = existsSync(config.keystore) ? await loadOwnNode(context, options.config) : undefined;
  const running = (await present?.status())?.leases.filter(isRunning) ?? [];
  if (running.length > 0)
    throw new DekuperError(
      "WRONG_STATE",
      `A restore would end ${plural(running.length, "run")} of this node.`,
      {
        hint: "Run `dekuper node drain`, and wait until `dekuper node status` shows none.",
      },
    );
  const node = await stageBackup(config, open(), context.signal);
  const release = helmReleaseOf(config);
  return {
    json: { node },
    print: (out) => {
      out.paragraph(`From its next start on, the daemon is ${node}, with the state of the backup.`);
      if (release !== undefined) out.next(`kubectl rollout restart ${release.deployment}`);
      else if (present?.isWorkstation) out.next(present.revive());
      else
        out.nextAfter(
          "stop the daemon if it runs, then",
          `dekuper node start --config ${shellQuote(options.config)}`,
        );
    },
  };
}
