import type { RunOverview } from "@dekuper/client";
import { describeNotStarted, mayStartMore } from "@dekuper/client/internal/runs";
import {
  describeTally,
  describeTrial,
  describeWinner,
  type TrialMean,
  trialsCsv,
} from "@dekuper/client/internal/tasks";
import { formatMoney, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { useEffect, useMemo, useState } from "react";
import { stringToBytes } from "viem";
import { Badge } from "../../ui/badge.tsx";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Section } from "../../ui/page.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { formatMetricValue } from "../charts/curve.ts";
import { DeleteButton } from "../run/delete-button.tsx";
import { describeMachine } from "../run/use-spec.ts";
import type { RunListEntries } from "../watch/entries.ts";
import { endHeadline, runHeadline } from "../watch/run-headline.ts";
import { idOf } from "../watch/run-states.ts";
import type { RunDetailsLoader } from "./entry-reader.ts";
import { GroupStopButton } from "./group-stop-button.tsx";
import { type SweepTrial, summarizeSweep, trialOf } from "./listing.ts";
import { RepeatButton } from "./repeat-button.tsx";

interface SweepSummaryProps {
  readonly id: string;
  readonly all: readonly RunOverview[];
  readonly deleted: readonly RunOverview[];
  readonly entries: RunListEntries;
  readonly reader: RunDetailsLoader | undefined;
  readonly token: Token;
  readonly now: number;
}

/** A sweep's trials, best first, or the members of a task with roles. Each has its result and its cost, below the total. */
export function SweepSummary({ id, all, deleted, entries, reader, token, now }: SweepSummaryProps) {
  const attempts = useMemo(
    () => all.filter((run) => trialOf(run, entries)?.sweepId === id),
    [id, all, entries],
  );
  const sweep = useMemo(() => {
    const runs = attempts.filter(({ isListed }) => isListed);
    const name = runs[0] && trialOf(runs[0], entries)?.sweep;
    return name === undefined ? undefined : summarizeSweep(id, name, runs, entries, deleted);
  }, [id, attempts, entries, deleted]);
  useEffect(() => reader?.want(sweep?.runs ?? [], "values"), [reader, sweep]);
  const [wantsFailed, setWantsFailed] = useState(false);
  const isFiltered = wantsFailed && sweep?.tally.failed !== undefined;
  const { shown, pager } = usePages(sweep?.trials.filter(({ isFailed }) => isFailed || !isFiltered) ?? []);
  // A member's machine is read with its row, which the list below does only for those in view.
  const members = sweep?.hasRoles ? shown.map(({ run }) => run) : [];
  useEffect(() => reader?.want(members, "row"));
  if (sweep === undefined) return null;
  const { ranking, metric, tally } = sweep;
  const isByBest = ranking?.rankedBy === "best";
  const hasVersions = new Set(sweep.trials.map(({ code }) => code)).size > 1;
  const winner = ranking && describeWinner(ranking);
  const isActive = sweep.runs.some((run) => run.isActive) || mayStartMore(sweep.notStarted);
  const spared = sweep.trials.find(({ run }) => run.end?.kind === "not-launched")?.run.end;
  const missing = describeNotStarted(sweep.notStarted, sweep.noun);
  const stateOf = ({ run }: SweepTrial) => {
    const { end } = entries.get(idOf(run)) ?? {};
    const { title, tone, isLive } = end && !run.isActive ? endHeadline(end) : runHeadline(run, {}, now);
    // The table follows no provider, so it has only the phase.
    return isLive && run.phase === "running" ? (
      <Badge tone="good">Running</Badge>
    ) : (
      <Badge tone={tone}>{title}</Badge>
    );
  };
  const machineOf = (run: RunOverview): string | undefined => {
    const { note, gpu } = entries.get(idOf(run)) ?? {};
    return note ? describeMachine(note, gpu, run.leases.length) : undefined;
  };
  const columns: Column<SweepTrial>[] = [
    {
      title: sweep.hasRoles ? "Member" : ranking?.isRanked ? "Trial" : "Job",
      cell: ({ run, values }) => (
        <>
          <Link href={`/runs/${run.id}`} prefetch={false}>
            {trialOf(run, entries)?.replica?.name ?? run.name}
          </Link>
          <small>{sweep.hasRoles ? machineOf(run) : describeTrial(values)}</small>
        </>
      ),
    },
    { title: "State", cell: stateOf },
    ...(sweep.trials.some(({ score }) => score !== undefined) ? scoreColumns(metric, isByBest) : []),
    ...(hasVersions ? [{ title: "Code", isNumeric: true, cell: ({ code }: SweepTrial) => `v${code}` }] : []),
    { title: "Cost", isNumeric: true, isOptional: isByBest, cell: ({ cost }) => formatMoney(cost, token) },
  ];
  return (
    <Section
      title={`${sweep.hasRoles ? "Members of" : ranking?.isRanked ? "Sweep" : "List"} ${sweep.name}`}
      aside={
        <span className="row">
          <strong>{`Total: ${formatMoney(sweep.cost, token)}${isActive ? " so far" : ""}`}</strong>
          <GroupStopButton sweep={sweep} />
          {!isActive && <DeleteButton size="small" name={sweep.name} runs={attempts} />}
        </span>
      }
    >
      {ranking && (
        <div className="row spread">
          <p>
            {describeTally(tally)}
            {sweep.deletedCount > 0 && `, of which ${sweep.deletedCount} deleted`}.{" "}
            {winner?.values && <strong>{winner.values} </strong>}
            {winner && `${winner.claim}${isActive ? " so far" : ""}.`}
          </p>
          <div className="row">
            {tally.failed && (pager || isFiltered) && (
              <Button size="small" onClick={() => setWantsFailed(!isFiltered)}>
                {isFiltered ? "Show all" : "Show failed"}
              </Button>
            )}
            <Button
              size="small"
              onClick={() => saveAs(`${sweep.name}.csv`, stringToBytes(trialsCsv(ranking, token)))}
            >
              Download CSV
            </Button>
            <RepeatButton sweep={sweep} />
          </div>
        </div>
      )}
      {spared && <Notice tone="warning">{spared.words}</Notice>}
      {missing && <p className="muted">{missing}</p>}
      {ranking && ranking.means.length > 1 && metric !== "" && (
        <Means metric={metric} means={ranking.means} />
      )}
      <Table
        label={`${sweep.hasRoles ? "Members" : "Trials"} of ${sweep.name}`}
        columns={columns}
        rows={shown}
        keyOf={({ run }) => run.id}
        footer={pager}
      />
    </Section>
  );
}

const valueText = (value: number | undefined): string =>
  value === undefined ? "" : formatMetricValue(value);

function scoreColumns(metric: string, isByBest: boolean): Column<SweepTrial>[] {
  const last = { isNumeric: true, cell: ({ value }: SweepTrial) => valueText(value) };
  if (!isByBest) return [{ ...last, title: metric }];
  const best = ({ peak }: SweepTrial) =>
    peak && (
      <>
        {valueText(peak.value)}
        <small>step {peak.step.toLocaleString("en")}</small>
      </>
    );
  return [
    { title: `Best ${metric}`, isNumeric: true, cell: best },
    { ...last, title: "Last" },
  ];
}

/** The mean of each setting over its seeds or folds, best first. */
function Means({ metric, means }: { metric: string; means: readonly TrialMean<unknown>[] }) {
  const { shown, pager } = usePages(means);
  const columns: Column<TrialMean<unknown>>[] = [
    { title: "Values", cell: ({ values }) => describeTrial(values) },
    { title: `Mean ${metric}`, isNumeric: true, cell: ({ mean }) => valueText(mean) },
    { title: "Std", isNumeric: true, cell: ({ deviation }) => valueText(deviation) },
    { title: "Trials", isNumeric: true, cell: ({ count, trials }) => `${count} of ${trials.length}` },
  ];
  return (
    <Table
      label="Means"
      columns={columns}
      rows={shown}
      keyOf={({ values }) => describeTrial(values)}
      footer={pager}
    />
  );
}
