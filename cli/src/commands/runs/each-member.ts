/** Applies a command for one run to the members of a group, and joins the results. */

import type { RunGroup, RunOverview } from "@dekuper/client";
import { describeState } from "@dekuper/client/internal/states";
import { describeTrial } from "@dekuper/client/internal/tasks";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { renderErrorForCaller } from "../../output/caller-messages.ts";
import type { Terminal } from "../../output/terminal.ts";
import { groupName } from "../../runs/find-group.ts";

/** One part of a joined result. `title` heads its printed form, and `fields` identify it in the JSON. */
export interface Part {
  readonly title: string;
  readonly fields: object;
  act(): Promise<CommandResult>;
}

/** Carries out the parts in turn. One that fails does not keep the others from their turn, unless the user has declined it. */
export async function joinResults(
  { out, signal }: CommandContext,
  parts: readonly Part[],
): Promise<CommandResult & { readonly json: readonly object[] }> {
  const results: CommandResult[] = [];
  for (const { act } of parts)
    results.push(
      await act().catch((error: unknown): CommandResult => {
        if (signal.aborted || !isDekuperError(error) || ["USAGE", "NOT_ALLOWED"].includes(error.code))
          throw error;
        const shown = renderErrorForCaller(out.caller, error) ?? error;
        return {
          json: { problem: shown.toJSON() },
          exitCode: 1,
          print: (to) => to.paragraph(`${shown.message} ${shown.hint}`.trim(), "red"),
        };
      }),
    );
  return {
    json: results.map(({ json }, at) => ({ ...parts[at]?.fields, ...(json as object) })),
    exitCode: Math.max(0, ...results.map(({ exitCode = 0 }) => exitCode)),
    print: (to) => {
      const withoutHints: Terminal = Object.assign(Object.create(to), { next: () => undefined });
      for (const [at, result] of results.entries()) {
        if (at > 0) to.line();
        to.line(to.bold(parts[at]?.title ?? ""));
        result.print(withoutHints);
      }
    },
  };
}

/** Returns the members that a command applies to. Throws if there are none, with `lack` as in "No trial of fit is running". */
export function requireMembers(
  group: RunGroup,
  isMeant: (run: RunOverview) => boolean,
  lack: string,
): RunOverview[] {
  const runs = group.members.flatMap(({ run }) => (isMeant(run) ? run : []));
  if (runs.length > 0) return runs;
  throw new DekuperError("WRONG_STATE", `No ${group.lead ? "member" : "trial"} of ${group.name} ${lack}.`, {
    hint: `\`dekuper show ${groupName(group)}\` lists them.`,
  });
}

export const isRunning = ({ isActive, leases, end }: RunOverview): boolean =>
  isActive && leases.length > 0 && end === undefined;

/** Calls `act` for some of a group's runs, and names those that it skips. */
export async function forEachMember(
  context: CommandContext,
  group: RunGroup,
  runs: readonly RunOverview[],
  act: (run: RunOverview) => Promise<CommandResult>,
): Promise<CommandResult> {
  const parts = group.members
    .filter(({ run }) => runs.includes(run))
    .map(({ run, values }) => ({
      title: group.lead ? run.name : `${run.name}: ${describeTrial(values)}`.replace(/\p{Cc}/gu, "?"),
      fields: { name: run.name, id: run.id, values },
      act: () => act(run),
    }));
  const skipped = group.members.flatMap(({ run }) => (runs.includes(run) ? [] : run));
  const joined = await joinResults(context, parts);
  return {
    ...joined,
    json: { name: group.name, trials: joined.json, skipped: skipped.map(({ name }) => name) },
    print: (out) => {
      joined.print(out);
      for (const [state, same] of Map.groupBy(skipped, (run) => describeState(run)))
        out.paragraph(`\nSkipped (${state}): ${same.map(({ name }) => name).join(", ")}`);
      out.next(`dekuper show ${groupName(group)}`);
    },
  };
}
