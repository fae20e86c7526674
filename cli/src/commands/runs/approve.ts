/** `dekuper approve`: approves a task's access ahead of an unattended run, and shows or revokes approvals. */

import { existsSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { type AccessItem, escapeControls, formatAccess } from "@dekuper/client/internal/trust";
import { listApprovals, revokeApprovals } from "@dekuper/client/node/internal/access";
import { rootOf } from "@dekuper/client/node/internal/tasks";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { askAboutAccess } from "../../task/access.ts";
import { taskOptionsOf } from "../../task/launch-options.ts";
import { type TaskCommandLineFlags, taskFromCommandLine } from "../../task/typed-task.ts";
import { repeatedTaskOf } from "./repeat.ts";

interface Flags extends TaskCommandLineFlags {
  readonly list?: boolean | undefined;
  readonly revoke?: boolean | undefined;
  readonly repeat?: boolean | undefined;
  readonly unattended?: boolean | undefined;
}

/** The files of SkyPilot and dstack have no time limit, and cannot be read without one. */
const ANY_DURATION = "1h";

export const approve: Handler<Flags> = async (context, args, flags) => {
  const [named = ""] = args;
  if (flags.list && (flags.revoke || named !== ""))
    throw new DekuperError("USAGE", "--list goes with neither --revoke nor a task.");
  if (flags.list) return list(context);
  if (flags.revoke) return revoke(context, named || ".");
  if (named !== "" || flags.commands !== undefined) return add(context, args, flags);
  throw new DekuperError("USAGE", "Name the task whose access you want to approve.", {
    hint: "Give a task file, a script or a command after --, as for `dekuper run`. --list shows your approvals.",
  });
};

/** Loads the task as a plan does, so that exactly what a run would ask for is approved. */
async function add(context: CommandContext, args: readonly string[], flags: Flags): Promise<CommandResult> {
  await using repeated = flags.repeat ? await repeatedTaskOf(context, args[0] ?? "", flags) : undefined;
  const wanted = repeated?.task ?? (await taskFromCommandLine(context, args, flags));
  const overrides = { duration: ANY_DURATION };
  const options = await taskOptionsOf(context, wanted, { overrides, isLaunch: false });
  const approved: AccessItem[] = [];
  const isAsked = flags.unattended !== true;
  const confirmAccess = async (items: readonly AccessItem[], root: string): Promise<boolean> => {
    // Programs pass --yes to every command, and would otherwise follow a refusal's hint and approve themselves.
    if (isAsked && !context.out.isInteractive)
      throw new DekuperError(
        "NOT_ALLOWED",
        `An approval needs a terminal. The task\n${formatAccess(items)}`,
        {
          hint: "Ask the user to run this command. In a script of your own, add --unattended.",
        },
      );
    if (isAsked && !(await askAboutAccess(context, items, root))) return false;
    approved.push(...items.map((item) => ({ ...item, grant: "approved" as const })));
    return true;
  };
  const project = projectOf(wanted.path);
  const countApproved = () => listApprovals(context.env).find((one) => one.project === project)?.items.length;
  const before = countApproved();
  const { dekuper } = await context.session();
  await dekuper
    .plan(wanted.path, {
      ...options,
      sweep: wanted.commands && { commands: wanted.commands, isSplit: true },
      access: { ...options.access, confirmAccess },
      signal: context.signal,
    })
    .catch((error: unknown) => {
      // The task may need a login or a run that does not exist yet. A refusal or a failed write stores nothing.
      if (!isDekuperError(error) || error.code === "NOT_ALLOWED" || countApproved() === before) throw error;
      context.out.warn(`The task cannot run yet, and may then ask for more. ${error.message}`);
    });
  return {
    json: { project, approved },
    print: (out) => {
      if (approved.length === 0) return out.paragraph("The task asks for nothing that needs a new approval.");
      out.paragraph(`Approved for the project ${escapeControls(project)}${isAsked ? "." : ":"}`);
      if (!isAsked) out.line(formatAccess(approved));
    },
  };
}

const projectOf = (taskFile: string): string => rootOf(dirname(resolve(taskFile)));

function list({ env }: CommandContext): CommandResult {
  const approvals = listApprovals(env);
  return {
    json: approvals.map(({ project, items }) => ({
      project,
      approved: items.map(({ kind, source }) => ({ kind, source })),
    })),
    print: (out) => {
      if (approvals.length === 0) out.paragraph("You have approved nothing.");
      for (const { project, items } of approvals)
        out.line(`${out.bold(escapeControls(project))}\n${formatAccess(items)}`);
    },
  };
}

function revoke({ env }: CommandContext, path: string): CommandResult {
  // A folder that is gone has no root to look for. Its approvals would return with a new clone.
  const project = !existsSync(path)
    ? resolve(path)
    : statSync(path).isFile()
      ? projectOf(path)
      : rootOf(path);
  const revoked = revokeApprovals(project, env);
  const name = escapeControls(project);
  return {
    json: { project, revoked: revoked.map(({ kind, source }) => ({ kind, source })) },
    print: (out) => {
      if (revoked.length === 0) return out.paragraph(`You have approved nothing for the project ${name}.`);
      out.paragraph(`Revoked for the project ${name}:`);
      out.line(formatAccess(revoked));
      out.paragraph("Runs that you have launched keep what they have.");
    },
  };
}
