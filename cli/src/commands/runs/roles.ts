/** Follows, detaches and shows a task with roles as a whole. */

import { dirname } from "node:path";
import type { RunGroup, RunHandle } from "@dekuper/client";
import { describeWait, endRuleOf, formatProviderNames } from "@dekuper/client/internal/runs";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { formatMoney, formatTime } from "../../output/format.ts";
import { printFields } from "../../output/table.ts";
import { detach } from "../../runs/background.ts";
import { groupName, runsOfGroup } from "../../runs/find-group.ts";
import { describeActiveRun, displayPath } from "../../runs/find-run.ts";
import { stayOnNoticeOf } from "../../runs/going-home.ts";
import { failureStepsOf, memberNameOf, membersJson, printMembers } from "../../runs/member-table.ts";
import { type Reporter, WARNING_NOTICES } from "../../runs/reporter.ts";
import { printConditions } from "../../runs/run-view.ts";
import { followToEnd } from "./follow.ts";

/** Prints the lead's log, and a line whenever something happens to another member. */
export async function followRoles(
  context: CommandContext,
  group: RunHandle,
  reporter: Reporter,
  how?: Parameters<typeof followToEnd>[3],
): Promise<CommandResult> {
  // The group's result has each member's end, so nothing is lost if its events break off.
  for (const replica of group.replicas) reportReplica(replica, reporter).catch(() => undefined);
  return followToEnd(context, group, reporter, how);
}

async function reportReplica(replica: RunHandle, reporter: Reporter): Promise<void> {
  const local = await replica.local();
  const name = memberNameOf({ local, name: local.name });
  const say = (words: string, isWarning = false) =>
    reporter.show({ kind: "message", words: `${name}: ${words}`, isWarning });
  let lease: string | undefined;
  for await (const event of replica.events()) {
    if (event.kind === "message") await say(event.words, event.isWarning);
    if (event.kind === "notice" && WARNING_NOTICES.includes(event.notice)) await say(event.words, true);
    if (event.kind !== "phase") continue;
    const { launched: run, end } = await replica.local();
    if (event.phase === "running" && run !== undefined && run.leases[0]?.taskId !== lease) {
      lease = run.leases[0]?.taskId;
      await say(`at ${formatProviderNames(run)}`);
    }
    if (event.phase === "delivering" && end !== undefined && endRuleOf(end.kind).isFailure)
      await say(`${end.words}${run ? ` \`dekuper logs ${local.name}\` has its log.` : ""}`, true);
  }
}

/** Hands all members to one background supervisor. `told` holds extra keys for the JSON output. */
export async function detachRoles(
  context: CommandContext,
  handle: RunHandle,
  told?: object,
): Promise<CommandResult> {
  const members = [handle, ...handle.replicas];
  const { pid, logFile } = await detach(context, members);
  const runs = await Promise.all(members.map((member) => member.overview()));
  const {
    id,
    taskId,
    phase,
    local,
    sweep: name = "",
    leases,
    isActive,
    supervisor,
  } = await handle.overview();
  const folder = local?.folder && dirname(local.folder);
  const isWaiting = isActive && leases.length === 0;
  const notice = isWaiting && !supervisor?.isController ? await stayOnNoticeOf(context, handle) : undefined;
  const listed = runs.map((run) => ({
    name: run.name,
    member: memberNameOf(run),
    id: run.id,
    phase: run.phase,
  }));
  return {
    json: {
      name,
      taskId,
      id,
      phase,
      members: listed,
      pid: pid ?? null,
      folder,
      log: logFile ?? null,
      ...told,
    },
    print: (out) => {
      if (out.isQuiet) return;
      const doing = isWaiting ? "waits for room" : isActive ? "runs" : "ends";
      out.paragraph(
        supervisor?.isController
          ? `${name} ${doing} under its controller, so this machine can be off. \`dekuper attach ${name}\` downloads its results.`
          : `${name} ${doing} in the background. Its results will be in ${folder && displayPath(folder)}.`,
      );
      if (notice !== undefined) out.warningParagraph(notice);
      out.next(`dekuper logs ${name} -f`, `dekuper show ${name}`, `dekuper stop ${name}`);
    },
  };
}

/** `dekuper show NAME` for a task with roles: each member's state and cost, and the group's outcome and bill. */
export async function showRoles(context: CommandContext, group: RunGroup): Promise<CommandResult> {
  const session = await context.session();
  const { members, isActive, cost, outdated } = group;
  const { run: lead } = members[0] as RunGroup["members"][number];
  const { end, local, timeLimitAt, phase } = lead;
  const shares = members.map(({ run }) => run.local?.budget);
  const budget = shares.reduce<bigint | null>(
    (sum, share) => (sum === null || share === undefined ? null : sum + share),
    0n,
  );
  const error = phase === "waiting" ? local?.wait.refusal : undefined;
  const folder = local?.folder && dirname(local.folder);
  const name = groupName(group);
  return {
    json: {
      name: group.name,
      isActive,
      phase,
      end: end ?? null,
      cost,
      budget,
      timeLimitAt: timeLimitAt ?? null,
      folder: folder ?? null,
      members: membersJson(group),
    },
    print: (out) => {
      const money = (amount: bigint): string => formatMoney(amount, session.token);
      printMembers(out, group, session.token);
      out.line();
      printFields(out, [
        ["outcome", end?.words],
        ["waiting", error && `unbilled. ${describeWait(error, Date.now() / 1000)}`],
        ["limit", end || timeLimitAt === undefined ? undefined : formatTime(timeLimitAt)],
        ["cost", `${money(cost)}${isActive ? " so far" : ""}${budget ? `, of ${money(budget)}` : ""}`],
        ["folder", folder && lead.leases.length > 0 ? displayPath(folder) : undefined],
      ]);
      for (const run of runsOfGroup(group)) if (run.isActive) printConditions(out, run, memberNameOf(run));
      if (outdated.length > 0) out.warningParagraph("\nStill running from an earlier launch:");
      for (const run of outdated) out.paragraph(describeActiveRun(session, run));
      const isOwed = members.some(({ run }) => run.state === "completed" && run.local?.download !== "done");
      out.next(
        ...failureStepsOf(group),
        `dekuper show ${lead.name}`,
        ...(isActive ? [`dekuper logs ${name} -f`, `dekuper stop ${name}`] : []),
        ...(isOwed && !isActive ? [`dekuper attach ${name}`] : []),
      );
    },
  };
}
