/**
 * Decides whether an inferred task may reach all public hosts. The first run of a project on a terminal asks. The answer is
 * stored in the user's state folder, so a cloned repository cannot bring one along. It never applies to a task file or to an
 * unattended command, which must behave the same on every machine.
 */

import { createHash } from "node:crypto";
import { realpathSync } from "node:fs";
import { join } from "node:path";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { tryReadRecord, writeRecord } from "@dekuper/client/node/internal/storage";
import { DekuperError, type TaskFile } from "@dekuper/protocol";
import { stateFolder } from "../base/folders.ts";
import type { CommandContext } from "../context/context.ts";
import { describeSetting } from "../output/caller-messages.ts";
import { askYesOrNo } from "../output/prompt.ts";
import { type ResolvedTask, taskFlagsOf } from "./task-flags.ts";

const ALL_HOSTS = "*";

const ANSWER_FORMAT: RecordFormat<{ readonly project: string; readonly isOpen: boolean }> = {
  name: "answer about a project's network",
  version: 1,
  fields: { project: "string", isOpen: "boolean" },
};

const questionAbout = (hosts: readonly string[] = []): string =>
  `${hosts.length === 0 ? "This project seems to need no Internet access, so its runs get none." : `Hosts that this project seems to need: ${hosts.join(", ")}. Others are blocked.`}
Allow all public hosts from now on? The code could send data anywhere.`;

/**
 * Returns the task with the network that the user has chosen for its project, or with a warning if that choice does not
 * apply. `file` must already include the flags. A plan passes false for `isLaunch`, and then asks only with `--ask-network`.
 */
export async function withNetworkAccess(
  context: CommandContext,
  { file, inference }: { readonly file: TaskFile | undefined } & Pick<ResolvedTask, "inference">,
  isLaunch: boolean,
): Promise<TaskFile | undefined> {
  const { out, isAttended } = context;
  const { allowHost, askNetwork } = taskFlagsOf(context);
  if (askNetwork && (!isAttended || inference === undefined || allowHost !== undefined))
    throw new DekuperError(
      "USAGE",
      "--ask-network needs a terminal, and cannot be combined with --yes, --allow-host or a task file.",
    );
  if (file?.inferred === undefined || inference === undefined || allowHost !== undefined) return file;
  const isOpenAlready = file.network?.includes(ALL_HOSTS) === true;

  const project = realpathSync(inference.root);
  const id = createHash("sha256").update(project).digest("hex");
  const path = join(stateFolder(context.env), "network-access", `${id}.json`);
  let isOpen = tryReadRecord(ANSWER_FORMAT, path)?.isOpen;
  if (askNetwork || (isOpen === undefined && isAttended && isLaunch && !isOpenAlready)) {
    context.progress.clear();
    isOpen = await askYesOrNo(out, questionAbout(file.network), context.signal);
    writeRecord(ANSWER_FORMAT, path, { project, isOpen });
  }
  if (isOpenAlready) return file;
  if (isOpen && isAttended) {
    context.progress.clear();
    out.remark("This project may reach all public hosts. --ask-network changes that.");
    return { ...file, network: [ALL_HOSTS] };
  }

  if (!isOpen) return file;
  const exception = file.network?.length ? " except for the listed hosts" : "";
  const message = `Unattended runs ignore your choice to allow all hosts, and the network is closed${exception}. \`${describeSetting(out.caller, "network", ALL_HOSTS)}\` opens it.`;
  const warnings = [...file.inferred.warnings, { kind: "network-closed", message }];
  return { ...file, inferred: { ...file.inferred, warnings } };
}
