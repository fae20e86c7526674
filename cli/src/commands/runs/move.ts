import type { RunOverview } from "@dekuper/client";
import type { FoundOffer } from "@dekuper/client/internal/offers";
import { describeMove, formatProviderNames, leaseAt, type Run } from "@dekuper/client/internal/runs";
import { checkedTrustOption } from "@dekuper/client/internal/trust";
import { costOf, DekuperError, HAND_OVER_SECONDS } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { providerLookupOf, refersToProvider, resolveProvider } from "../../context/provider-lookup.ts";
import { formatBytes, formatCost, formatSeconds, withGpus } from "../../output/format.ts";
import { printFields } from "../../output/table.ts";
import { FOREGROUND_RETRY_TIMEOUT_MS, withBackgroundRetry } from "../../runs/background.ts";
import { orGroup } from "../../runs/find-group.ts";
import { findRun, unambiguousRunName } from "../../runs/find-run.ts";
import { providerPrompts } from "../../runs/questions.ts";
import { Reporter } from "../../runs/reporter.ts";
import { forEachMember, isRunning, requireMembers } from "./each-member.ts";

const moveRun: Handler<{ from?: string; to?: string; trust?: string }> = async (
  context,
  [text = ""],
  options,
) => {
  const trust = checkedTrustOption(options.trust);
  const session = await context.session();
  const { token } = session;
  const found = await findRun(session, text);
  const { taskId } = found;
  const name = await unambiguousRunName(session, found);
  if (!found.isActive || found.phase === "warm")
    throw new DekuperError("WRONG_STATE", `${name} has ended.`, {
      hint: `\`dekuper show ${name}\` says how, and whether it can resume.`,
    });
  const run = found.local?.launched;
  if (run === undefined)
    throw found.leases.length === 0
      ? new DekuperError("WRONG_STATE", `${name} has no provider yet.`, {
          hint: `\`dekuper show ${name}\` says why.`,
        })
      : new DekuperError("NOT_FOUND", `This machine has not ordered ${name}, so it lacks its task.`, {
          hint: "Move it on the machine that started it. Or stop it, and resume with `dekuper run TASK --resume`.",
        });
  const site = findSiteToMove(run, options.from);
  const old = leaseAt(run, site);
  const reporter = new Reporter(context);
  // The times of the move's `activity` events. The task is paused between the two, which gives the reported downtime.
  const stages: number[] = [];
  const handle = await session.dekuper.attach(found, {
    signal: context.signal,
    onEvent: (event) => {
      if (event.kind === "activity" && event.detail === undefined) stages.push(Date.now());
      return reporter.show(event);
    },
  });
  const to =
    options.to === undefined
      ? undefined
      : await resolveProvider(
          { ...(await providerLookupOf(context)), acceptsUnpinned: !context.isAttended },
          options.to,
          "--to",
        );
  const { confirmSecrets } = providerPrompts(context);
  const confirmProvider =
    confirmSecrets &&
    (async (offer: FoundOffer) => {
      const { provider, ratePerHour } = offer;
      const rest = costOf(
        ratePerHour,
        Math.max(0, Math.ceil((found.timeLimitAt ?? 0) - Date.now() / 1000)) + HAND_OVER_SECONDS,
      );
      const prices = `${formatCost(ratePerHour, token)} an hour instead of ${withGpus(formatCost(old.ratePerHour, token), old)}`;
      context.progress.clear();
      context.out.tell(
        `${withGpus(provider, offer)} costs ${prices}, and ${formatCost(rest, token)} at most for the rest of the run.`,
      );
      await context.confirm("Move there? The command starts again from what it saves.");
    });
  const isControlled = found.supervisor?.isController === true;
  if (isControlled && confirmProvider)
    await context.confirm(
      "Let the controller move it, within its budget? The command starts again from what it saves.",
    );
  const moved = await withBackgroundRetry(context, [handle], () =>
    handle.move({
      site,
      to,
      trust,
      confirmProvider,
      confirmSecrets,
      patienceMs: FOREGROUND_RETRY_TIMEOUT_MS,
    }),
  ).catch(async (error: unknown) => {
    const { isOrdering, launched: now } = await handle.local();
    if (context.signal.aborted && !isControlled && !isOrdering && now?.leases[site]?.node === old.node) {
      context.progress.clear();
      const restart = stages.length > 0 ? " Its command starts again from what it has saved." : "";
      const isEnded = stages.length > 0 && (await handle.overview()).leases[site]?.state !== "running";
      const fate = isEnded
        ? `has left ${old.provider}, and goes to the next free provider`
        : `stays at ${old.provider}`;
      context.out.tell(`${name} ${fate}.${restart}`);
    }
    throw error;
  });
  const { node, provider, ratePerHour, checkpoint, output, restoredBytes = 0 } = leaseAt(moved, site);
  const pauseSeconds = stages.length < 2 ? 0 : ((stages.at(-1) ?? 0) - (stages.at(-2) ?? 0)) / 1000;
  const bytes = (checkpoint ?? output) === undefined ? 0 : restoredBytes;
  return {
    json: {
      taskId,
      name: found.name,
      site,
      from: { node: old.node, provider: old.provider },
      node,
      provider,
      ratePerHour,
      bytes,
      pauseSeconds,
    },
    print: (out) => {
      out.paragraph(describeMove(moved, site));
      printFields(out, [
        ["state", bytes > 0 ? formatBytes(bytes) : undefined],
        [
          "pause",
          pauseSeconds > 0
            ? `${formatSeconds(Math.ceil(pauseSeconds))}, plus the time in which your script starts`
            : undefined,
        ],
        ["price", withGpus(`${formatCost(ratePerHour, token)} an hour`, leaseAt(moved, site))],
      ]);
      out.next(`dekuper logs ${name} -f`, `dekuper show ${name}`);
    },
  };
};

/** `dekuper move RUN`: moves a running task to another provider, with everything that it has saved. A sweep's trials move in turn. */
export const move = orGroup(moveRun, (context, group, _, options) => {
  const { from } = options;
  const isMeant = (run: RunOverview): boolean =>
    isRunning(run) &&
    (from === undefined ||
      run.local?.launched?.leases.some(({ node, provider }) => refersToProvider(from, node, provider)) ===
        true);
  const runs = requireMembers(
    group,
    isMeant,
    from === undefined ? "is running" : `runs at ${JSON.stringify(from)}`,
  );
  return forEachMember(context, group, runs, ({ id, name }) => {
    context.progress.clear();
    context.out.note(`Moving ${name}.`);
    return moveRun(context, [id], options);
  });
});

function findSiteToMove(run: Run, from: string | undefined): number {
  const [site, other] = run.leases.flatMap(({ node, provider }, at) =>
    from === undefined || refersToProvider(from, node, provider) ? at : [],
  );
  if (site !== undefined && other === undefined) return site;
  const got = from === undefined ? "" : `--from: got ${JSON.stringify(from)}. `;
  throw new DekuperError("USAGE", `${got}The run is at ${formatProviderNames(run)}.`, {
    hint: "Name the one to leave with --from, by its name or its address.",
  });
}
