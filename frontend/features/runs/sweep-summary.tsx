import type { RunOverview } from "@dekuper/client";
import { describeTrial } from "@dekuper/client/internal/tasks";
import { formatMoney, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { useEffect, useMemo } from "react";
import { Badge } from "../../ui/badge.tsx";
import { Section } from "../../ui/page.tsx";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { formatMetricValue } from "../charts/curve.ts";
import { describeMachine } from "../run/use-spec.ts";
import type { RunListEntries } from "../watch/entries.ts";
import { endHeadline, runHeadline } from "../watch/run-headline.ts";
import { idOf } from "../watch/run-states.ts";
import type { RunDetailsLoader } from "./entry-reader.ts";
import { type SweepTrial, summarizeSweep, trialOf } from "./listing.ts";

interface SweepSummaryProps {
  readonly id: string;
  readonly all: readonly RunOverview[];
  readonly entries: RunListEntries;
  readonly reader: RunDetailsLoader | undefined;
  readonly token: Token;
  readonly now: number;
}

/** A sweep's trials, best first, or the members of a task with roles. Each has its result and its cost, below the total. */
export function SweepSummary({ id, all, entries, reader, token, now }: SweepSummaryProps) {
  const sweep = useMemo(() => {
    const runs = all.filter((run) => run.isListed && trialOf(run, entries)?.sweepId === id);
    const name = runs[0] && trialOf(runs[0], entries)?.sweep;
    return name === undefined ? undefined : summarizeSweep(id, name, runs, entries);
  }, [id, all, entries]);
  useEffect(
    () => reader?.want(sweep?.runs.filter(({ tasks }) => tasks.length > 0) ?? [], "values"),
    [reader, sweep],
  );
  const { shown, pager } = usePages(sweep?.trials ?? []);
  if (sweep === undefined) return null;
  const stateOf = ({ run }: SweepTrial) => {
    const { end } = entries.get(idOf(run)) ?? {};
    const { title, tone } = end && !run.isActive ? endHeadline(end) : runHeadline(run, {}, now);
    return <Badge tone={tone}>{title}</Badge>;
  };
  const machineOf = (run: RunOverview): string | undefined => {
    const { note, gpu } = entries.get(idOf(run)) ?? {};
    return note ? describeMachine(note, gpu, run.leases.length) : undefined;
  };
  const columns: Column<SweepTrial>[] = [
    {
      title: sweep.hasRoles ? "Member" : "Trial",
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
    {
      title: sweep.metric || "Metric",
      isNumeric: true,
      cell: ({ value }) => (value === undefined ? "" : formatMetricValue(value)),
    },
    { title: "Cost", isNumeric: true, cell: ({ cost }) => formatMoney(cost, token) },
  ];
  const total = `Total: ${formatMoney(sweep.cost, token)}${sweep.runs.some(({ isActive }) => isActive) ? " so far" : ""}`;
  return (
    <Section
      title={`${sweep.hasRoles ? "Members of" : "Sweep"} ${sweep.name}`}
      aside={<strong>{total}</strong>}
    >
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
