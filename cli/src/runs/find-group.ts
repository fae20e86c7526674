/** Resolves command-line arguments that may name a sweep or a job array. Names follow the same rule as in `findRun`. */

import type { RunGroup, RunOverview } from "@dekuper/client";
import { isGroup } from "@dekuper/client/internal/runs";
import { isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import type { CommandResult, Handler } from "../context/handler.ts";
import type { Session } from "../context/session.ts";
import { findRunOrGroup, withAllowancePrefix } from "./find-run.ts";

/** Finds what each argument means. Without arguments, that is the newest run. */
export async function findRunsOrGroups(
  session: Session,
  texts: readonly string[],
): Promise<(RunOverview | RunGroup)[]> {
  const wanted = texts.length === 0 ? [""] : texts;
  const runs = await session.dekuper.account.listAll({ texts: wanted });
  return Promise.all(wanted.map((text) => findRunOrGroup(session, text, runs)));
}

/** Returns each run once, with each group replaced by the runs that `runsOf` picks from it. */
export function flattenGroups(
  found: readonly (RunOverview | RunGroup)[],
  runsOf: (group: RunGroup) => readonly RunOverview[],
): RunOverview[] {
  const runs = found.flatMap((one) => (isGroup(one) ? runsOf(one) : one));
  return [...new Map(runs.map((run) => [run.id, run])).values()];
}

/** Returns a group's members, followed by its active runs with older code. */
export const runsOfGroup = ({ members, outdated }: RunGroup): RunOverview[] => [
  ...members.map(({ run }) => run),
  ...outdated,
];

/** Returns the argument that names a group. */
export const groupName = ({ name, members: [first] }: RunGroup): string =>
  withAllowancePrefix({ name, allowance: first?.run.allowance });

export type GroupHandler<Options = Record<never, never>> = (
  context: CommandContext,
  group: RunGroup,
  args: readonly string[],
  options: Options,
) => Promise<CommandResult>;

/** Returns a command that calls `ofGroup` if its name turns out to mean a group. `ofRun` must look it up before it acts. */
export const orGroup =
  <Options>(ofRun: Handler<Options>, ofGroup: GroupHandler<Options>): Handler<Options> =>
  (context, args, options) =>
    ofRun(context, args, options).catch(async (error: unknown) => {
      if (!isDekuperError(error, "NOT_FOUND") || error.details.group === undefined) throw error;
      const found = await findRunOrGroup(await context.session(), args[0] ?? "");
      return isGroup(found) ? ofGroup(context, found, args, options) : Promise.reject(error);
    });
