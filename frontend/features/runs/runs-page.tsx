import { type RunOverview, trialWords } from "@dekuper/client";
import Link from "next/link";
import { useState } from "react";
import type { Hex } from "viem";
import { WindowVirtualizer } from "virtua";
import { Button, LinkButton } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SearchField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, Empty, PageHeader, Skeleton } from "../../ui/page.tsx";
import { toggled } from "../../ui/toggled.ts";
import { useNow } from "../../ui/use-now.ts";
import { ChartGrid } from "../charts/charts.tsx";
import { KeyReminder } from "../key/key-file.tsx";
import { useKey } from "../key/key-provider.tsx";
import { SignInFirst } from "../key/sign-in-dialog.tsx";
import { useRuns, useToken } from "../market/market-queries.ts";
import { orderWords } from "../order/order-words.ts";
import { ORDER_PREFIX } from "../order/place-order.ts";
import { idOf } from "../supervisor/run-states.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { type RowProps, RunRow, SweepRow } from "./run-row.tsx";
import styles from "./runs.module.css";
import { useSummaries } from "./use-kept.ts";

const STATES = { all: "All", running: "Running", ended: "Ended" } as const;
/** How long the list shows an order that has failed, in milliseconds. */
const FAILED_MS = 86_400_000;

/** All runs of the account's keys, newest first. */
export function RunsPage() {
  return (
    <>
      <PageHeader
        title="My runs"
        action={
          <LinkButton href="/submit" variant="primary">
            New run
          </LinkButton>
        }
      />
      {useKey().key ? <Runs /> : <SignInFirst title="Sign in to see your runs" />}
    </>
  );
}

function Runs() {
  const { data, error, refetch } = useRuns();
  const token = useToken();
  const now = useNow();
  const [search, setSearch] = useState("");
  const [state, setState] = useState<keyof typeof STATES>("all");
  const [ticked, setTicked] = useState<ReadonlySet<Hex>>(new Set());
  /** A row that scrolls out of view would forget it. */
  const [opened, setOpened] = useState<ReadonlySet<string>>(new Set());
  if (data === undefined || token === undefined)
    return error ? <ErrorNotice error={error} onRetry={() => void refetch()} /> : <Skeleton height="8rem" />;
  const runs = data.filter(({ tasks }) => tasks.length > 0);
  const wanted = search.trim().toLowerCase();
  const shown = runs
    .filter(
      ({ name, taskId }) => name.includes(wanted) || (wanted.startsWith("0x") && taskId.startsWith(wanted)),
    )
    .filter((run) => state === "all" || run.isActive === (state === "running"));
  const groups = [...Map.groupBy(shown, ({ record, id }) => record?.trial?.sweepId ?? id)];
  const onTick: RowProps["onTick"] = (ids, isTicked) =>
    setTicked(new Set(isTicked ? [...ticked, ...ids] : [...ticked].filter((id) => !ids.includes(id))));
  const row = { token, now, ticked, onTick };
  return (
    <div className="stack">
      <KeyReminder />
      <Unordered runs={data} />
      {ticked.size > 0 && <Comparison runs={runs.filter((run) => ticked.has(idOf(run)))} />}
      <div className="row spread">
        <Choices label="Which runs" options={STATES} value={state} onChange={setState} />
        <SearchField
          label="Search by name"
          value={search}
          onChange={({ target }) => setSearch(target.value)}
        />
      </div>
      {groups.length === 0 ? (
        <Empty title={runs.length === 0 ? "No run yet" : "No such run"}>
          {runs.length === 0
            ? "Each run of your key appears here, also from the command."
            : "Try another name or state."}
        </Empty>
      ) : (
        <Card padded={false} className={styles.list}>
          <WindowVirtualizer data={groups} bufferSize={600}>
            {([id, some]) =>
              some.length > 1 ? (
                <SweepRow
                  key={id}
                  runs={some}
                  isOpen={opened.has(id)}
                  onToggle={() => setOpened(toggled(opened, id))}
                  {...row}
                />
              ) : (
                <RunRow key={id} run={some[0] as RunOverview} {...row} />
              )
            }
          </WindowVirtualizer>
        </Card>
      )}
      {groups.length > 1 && <p className="muted">Tick runs to see them in one chart.</p>}
    </div>
  );
}

/** Orders that have not become runs. Those of a sweep share a line. */
function Unordered({ runs }: { runs: readonly RunOverview[] }) {
  const supervision = useSupervision();
  const newest = new Map(runs.toReversed().map((run) => [run.name, run]));
  const hasFailed = (run: RunOverview): boolean =>
    run.end?.error !== undefined &&
    newest.get(run.name) === run &&
    Date.now() - run.end.at * 1000 < FAILED_MS;
  const shown = runs.filter((run) => run.tasks.length === 0 && (run.isActive || hasFailed(run)));
  return [
    ...Map.groupBy(shown, ({ id, record, isActive }) => `${record?.trial?.sweepId ?? id} ${isActive}`),
  ].map(([group, some]) => {
    const first = some[0] as RunOverview;
    return (
      <Notice key={group} tone={first.end ? "warning" : "info"}>
        <div className="row spread">
          <p>
            <Link href={`/runs/${ORDER_PREFIX}${idOf(first)}`}>{first.name}</Link>
            {some.length > 1 && ` and ${some.length - 1} more`}:{" "}
            {first.end ? `Not ordered. ${first.end.words}` : `${orderWords(first)} Keep this site open.`}
          </p>
          {first.isActive && (
            <Button size="small" onClick={() => some.map((run) => supervision?.cancel(run))}>
              Cancel
            </Button>
          )}
        </div>
      </Notice>
    );
  });
}

function Comparison({ runs }: { runs: readonly RunOverview[] }) {
  const curves = useSummaries(runs, true).flatMap((summary, at) => {
    const { name, record } = runs[at] as RunOverview;
    return [...(summary?.figures ?? [])].map(([figure, points]) => ({
      figure,
      points,
      label: record?.trial ? trialWords(record.trial.values) : name,
    }));
  });
  const charts = [...Map.groupBy(curves, ({ figure }) => figure)].map(([name, series]) => ({ name, series }));
  return charts.length === 0 ? (
    <Notice>No curves of these runs are known yet.</Notice>
  ) : (
    <ChartGrid charts={charts} first={2} />
  );
}
