import type { RunHandle } from "@dekuper/client";
import { isGroup } from "@dekuper/client/internal/runs";
import { goalOf } from "@dekuper/client/internal/tasks";
import type { Handler } from "../../context/handler.ts";
import { plural } from "../../output/format.ts";
import { superviseInForeground } from "../../runs/background.ts";
import { findRunsOrGroups, flattenGroups, groupName, runsOfGroup } from "../../runs/find-group.ts";
import { unambiguousRunName } from "../../runs/find-run.ts";
import { providerPrompts } from "../../runs/questions.ts";
import { Reporter } from "../../runs/reporter.ts";
import { detachAndReport, followToEnd } from "./follow.ts";
import { detachRoles, followRoles } from "./roles.ts";
import { detachTrials } from "./sweep.ts";
import { followTrials } from "./sweep-follow.ts";

/** `dekuper attach [RUN...]`: follows existing runs to their end, and supervises those that have no supervisor. */
export const attach: Handler<{ detach?: boolean; metric?: string }> = async (context, texts, flags) => {
  if (flags.metric !== undefined) goalOf(flags.metric);
  const dekuper = await context.dekuper();
  const reporter = new Reporter(context);
  let isOne = true;
  const options = { ...providerPrompts(context), signal: context.signal, by: "command" };
  const onEvent: Reporter["show"] = async (event) => (isOne ? reporter.show(event) : undefined);
  const found = await findRunsOrGroups(await context.session(), texts);
  const [only] = found;
  if (found.length === 1 && only !== undefined && isGroup(only) && only.lead !== undefined) {
    const group = dekuper.attachRoles(only, { ...options, onEvent });
    if (flags.detach) return detachRoles(context, group);
    const held = { runs: [group, ...group.replicas], name: async () => groupName(only) };
    return superviseInForeground(context, held, (onFollowing) => {
      onFollowing();
      return followRoles(context, group, reporter);
    });
  }
  const runs = await Promise.all(
    flattenGroups(found, runsOfGroup).map((run) => dekuper.attach(run, { ...options, onEvent })),
  );
  const [run] = runs as [RunHandle];
  isOne = runs.length === 1;
  if (flags.detach)
    return isOne ? detachAndReport(context, run) : detachTrials(context, runs, texts.join(" "), flags.metric);
  const name = async () =>
    isOne ? unambiguousRunName(await context.session(), await run.overview()) : texts.join(" ");
  const result = await superviseInForeground(context, { runs, name }, (onFollowing) => {
    onFollowing();
    return isOne ? followToEnd(context, run, reporter) : followTrials(context, runs, flags.metric);
  });
  const partial = found.filter(isGroup).filter(({ notStarted }) => notStarted.count > 0);
  for (const group of partial)
    context.out.warn(
      `That is not all of ${groupName(group)}: another machine has submitted ${plural(group.notStarted.count, "more run")}, which had not started.`,
    );
  return partial.length > 0 ? { ...result, exitCode: result.exitCode || 1 } : result;
};
