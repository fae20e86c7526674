import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { providersOf, type Run } from "@dekuper/client";
import type { Hex } from "viem";
import type { CommandContext } from "../context.ts";
import { startDetached } from "../processes.ts";
import type { Answer } from "../run.ts";
import type { Session } from "../session.ts";
import { handleOf } from "./find-run.ts";
import { keep, keepingFolder } from "./keeping.ts";
import { TASK_FLAGS, taskFlagsOf } from "./task-flags.ts";

const entry = fileURLToPath(new URL("../../bin/dekuper.mjs", import.meta.url));

/** Tells the background process which run is its own. */
export const FOLLOWED_RUN = "DEKUPER_FOLLOWED_RUN";

/** Returns the path of the log of a run's background process: see `detach`. */
export const logFileOf = (session: Session, taskId: Hex) => join(keepingFolder(session), `${taskId}.log`);

/** Starts the same command as a background process, which follows the run, replaces a lost provider and downloads the result. `more` adds keys to the JSON. */
export async function detach(
  { env, options }: CommandContext,
  session: Session,
  { run, file, folder }: { readonly run: Run; readonly file: string; readonly folder: string },
  more: object,
): Promise<Answer> {
  const named = { name: run.spec.name, taskId: run.taskId };
  const given = (["network", "key"] as const).flatMap((option) =>
    options[option] === undefined ? [] : [`--${option}`, options[option]],
  );
  const { identity, logFile } = startDetached({
    name: `The process that follows ${named.name}`,
    file: process.execPath,
    args: ["--disable-warning=ExperimentalWarning", entry, "run", file, "--to", folder, "--yes", ...given],
    logFile: logFileOf(session, run.taskId),
    env: {
      ...(env as Record<string, string>),
      [FOLLOWED_RUN]: run.taskId,
      [TASK_FLAGS]: JSON.stringify(taskFlagsOf({ env, options })),
    },
  });
  keep(session, run.taskId, { folder, isSettled: false, follower: identity, logFile });
  const name = await handleOf(session, named);
  return {
    json: {
      ...named,
      node: run.leases[0]?.node,
      provider: providersOf(run),
      pid: identity.pid,
      folder,
      log: logFile,
      ...more,
    },
    print: (out) => {
      out.line(`${name} runs in the background. Its result will be in ${folder}.`);
      out.next(`dekuper logs ${name} -f`, `dekuper show ${name}`, `dekuper stop ${name}`);
    },
  };
}
