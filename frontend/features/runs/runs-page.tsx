import type { Dekuper, RunOverview } from "@dekuper/client";
import { formatProviderNames } from "@dekuper/client/internal/runs";
import type { Token } from "@dekuper/protocol";
import Link from "next/link";
import { useRouter } from "next/router";
import { useCallback, useEffect, useMemo, useState } from "react";
import type { Hex } from "viem";
import { WindowVirtualizer } from "virtua";
import { Button, LinkButton } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SearchField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, Empty, PageHeader, Skeleton } from "../../ui/page.tsx";
import { toggled } from "../../ui/toggled.ts";
import { useNow } from "../../ui/use-now.ts";
import { KeyBackupReminder } from "../account/key-file.tsx";
import { SignInPrompt } from "../account/sign-in-dialog.tsx";
import { useKey } from "../key/key-provider.tsx";
import { usePaymentToken } from "../market/market-queries.ts";
import { useNodeNames } from "../market/use-provider-names.ts";
import { ORDER_ID_PREFIX } from "../order/place-order.ts";
import { useListedRuns } from "../supervisor/run-queries.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useEntries } from "../watch/entries.ts";
import { describeOrder } from "../watch/order-progress.ts";
import { idOf } from "../watch/run-states.ts";
import { Comparison } from "./comparison.tsx";
import { RunDetailsLoader } from "./entry-reader.ts";
import {
  comparedRunsOf,
  defaultSortOrder,
  metricNamesOf,
  type RunListRow,
  runListRowsOf,
  type SortOrder,
  sortMetricOf,
} from "./listing.ts";
import { PendingDeletions } from "./pending-deletions.tsx";
import { RunRow, SweepRow } from "./run-row.tsx";
import styles from "./runs.module.css";
import { SweepSummary } from "./sweep-summary.tsx";

const STATE_FILTER_LABELS = { all: "All", running: "Running", ended: "Ended" } as const;
/** How long the list shows an order that has failed, in milliseconds. */
const FAILED_ORDER_VISIBLE_MS = 86_400_000;

/** All runs of the account's keys and allowances. */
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
      {useKey().key ? <Runs /> : <SignInPrompt title="Sign in to see your runs" />}
    </>
  );
}

/** Caches the loader outside React, so that returning to the run list does not fetch the same details again. */
const detailsLoaders = new WeakMap<Dekuper, RunDetailsLoader>();

function useDetailsLoader(): RunDetailsLoader | undefined {
  const dekuper = useSupervision()?.dekuper;
  if (dekuper && !detailsLoaders.has(dekuper)) detailsLoaders.set(dekuper, new RunDetailsLoader(dekuper));
  return dekuper && detailsLoaders.get(dekuper);
}

function Runs() {
  const { data, deleted, error, refetch } = useListedRuns();
  const token = usePaymentToken();
  const { isReady } = useRouter();
  if (data === undefined || token === undefined || !isReady)
    return error ? <ErrorNotice error={error} onRetry={() => void refetch()} /> : <Skeleton height="8rem" />;
  return (
    <div className="stack">
      <KeyBackupReminder />
      <PendingDeletions />
      <PendingOrders runs={data} />
      <RunList all={data} deleted={deleted} token={token} />
    </div>
  );
}

interface RunListProps {
  readonly all: readonly RunOverview[];
  readonly deleted: readonly RunOverview[];
  readonly token: Token;
}

function RunList({ all, deleted, token }: RunListProps) {
  const [{ query }, now, entries, reader] = [useRouter(), useNow(), useEntries(), useDetailsLoader()];
  const [search, setSearch] = useState(`${query.search ?? ""}`);
  const [state, setState] = useState<keyof typeof STATE_FILTER_LABELS>("all");
  const [order, setOrder] = useState(() => defaultSortOrder("start"));
  const [ticked, setTicked] = useState<ReadonlySet<Hex>>(new Set());
  const [opened, setOpened] = useState<ReadonlySet<string>>(new Set([query.sweep ?? []].flat()));
  const runs = useMemo(() => all.filter(({ tasks }) => tasks.length > 0), [all]);
  const rows = useMemo(
    () => runListRowsOf(all, entries, { search, state, order, opened, deleted }),
    [all, entries, search, state, order, opened, deleted],
  );
  const metrics = useMemo(() => metricNamesOf(runs, entries), [runs, entries]);
  const compared = useMemo(() => runs.filter((run) => ticked.has(idOf(run))), [runs, ticked]);
  const names = useNodeNames(
    useMemo(() => [...new Set(runs.flatMap(({ leases }) => leases.map(({ node }) => node)))], [runs]),
  );
  const metric = sortMetricOf(order);
  useEffect(() => reader?.want(runs, "note"), [reader, runs]);
  useEffect(() => reader?.want(metric === undefined ? [] : runs, "values"), [reader, runs, metric]);
  const onTick = useCallback(
    (ids: readonly Hex[], isTicked: boolean) =>
      setTicked(
        (before) => new Set(isTicked ? [...before, ...ids] : [...before].filter((id) => !ids.includes(id))),
      ),
    [],
  );
  const rowOf = (row: RunListRow) => {
    const shared = { token, reader, onTick };
    if ("sweep" in row) {
      const { id, runs: trials } = row.sweep;
      return (
        <SweepRow
          key={id}
          sweep={row.sweep}
          entry={entries.get(idOf(trials[0] as RunOverview))}
          isTicked={comparedRunsOf(row.sweep).every((run) => ticked.has(idOf(run)))}
          isOpen={opened.has(id)}
          onToggle={() => setOpened(toggled(opened, id))}
          {...shared}
        />
      );
    }
    const { run, isTrial = false } = row;
    const providers = run.leases.map(({ node }) => ({ provider: names.get(node) ?? "" }));
    return (
      <RunRow
        key={run.id}
        {...{ run, isTrial, metric, ...shared }}
        entry={entries.get(idOf(run))}
        providers={
          providers.length === 1 ? (providers[0]?.provider ?? "") : formatProviderNames({ leases: providers })
        }
        isTicked={ticked.has(idOf(run))}
        now={run.phase === "ended" ? (run.endedAt ?? now) : now}
      />
    );
  };
  return (
    <>
      {/* The comparison sticks to the window only within this element, so it includes all that is above the list. */}
      <div>
        <div className={`stack ${styles.aboveList}`}>
          {typeof query.sweep === "string" && (
            <SweepSummary id={query.sweep} {...{ all, deleted, entries, reader, token, now }} />
          )}
          <div className="row spread">
            <Choices label="Which runs" options={STATE_FILTER_LABELS} value={state} onChange={setState} />
            <div className="row">
              <SortControls order={order} metrics={metrics} onChange={setOrder} />
              <SearchField
                label="Search by name"
                value={search}
                onChange={({ target }) => setSearch(target.value)}
              />
            </div>
          </div>
          {metric !== undefined && reader !== undefined && reader.valuesLeft > 0 && (
            <p className="muted" role="status">
              Reading the curves of {counted(reader.valuesLeft, "more run")}…
            </p>
          )}
        </div>
        {rows.length === 0 ? (
          <Empty title={runs.length === 0 ? "No runs yet" : "No matching runs"}>
            {runs.length === 0
              ? "Each run of your key and of its allowances appears here. To see runs from the command line, sign in with its key file."
              : "Try another name or state."}
          </Empty>
        ) : (
          <>
            <Card padded={false} className={styles.list}>
              <WindowVirtualizer data={rows} bufferSize={400}>
                {rowOf}
              </WindowVirtualizer>
            </Card>
            {compared.length > 0 && (
              <Comparison
                runs={compared}
                entries={entries}
                preferred={metric}
                onClear={() => setTicked(new Set())}
              />
            )}
          </>
        )}
      </div>
      {runs.length > 1 && ticked.size === 0 && (
        <p className="muted">Select runs to compare them in one chart.</p>
      )}
    </>
  );
}

function SortControls({
  order,
  metrics,
  onChange,
}: {
  order: SortOrder;
  metrics: readonly string[];
  onChange: (order: SortOrder) => void;
}) {
  const [descending, ascending] = order.by === "start" ? ["Newest", "Oldest"] : ["Highest", "Lowest"];
  return (
    <>
      <label className="row muted">
        Sort by
        <select
          className={styles.select}
          value={order.by}
          onChange={({ target }) => onChange(defaultSortOrder(target.value))}
        >
          <option value="start">Start</option>
          <option value="cost">Cost</option>
          {metrics.map((metric) => (
            <option key={metric} value={`metric ${metric}`}>
              {metric}
            </option>
          ))}
        </select>
      </label>
      <Button
        size="small"
        title="Reverse the order"
        onClick={() => onChange({ ...order, isDescending: !order.isDescending })}
      >
        {order.isDescending ? descending : ascending} first
      </Button>
    </>
  );
}

/** Lists pending and recently failed orders. The orders of one sweep share a line. */
function PendingOrders({ runs }: { runs: readonly RunOverview[] }) {
  const supervision = useSupervision();
  const newest = new Map(runs.toReversed().map((run) => [run.name, run]));
  const hasFailed = (run: RunOverview): boolean =>
    run.end?.error !== undefined &&
    newest.get(run.name) === run &&
    Date.now() - run.end.at * 1000 < FAILED_ORDER_VISIBLE_MS;
  const shown = runs.filter((run) => run.tasks.length === 0 && (run.isActive || hasFailed(run)));
  return [
    ...Map.groupBy(shown, ({ id, local, isActive }) => `${local?.trial?.sweepId ?? id} ${isActive}`),
  ].map(([group, some]) => {
    const first = some[0] as RunOverview;
    return (
      <Notice key={group} tone={first.end ? "warning" : "info"}>
        <div className="row spread">
          <p>
            <Link href={`/runs/${ORDER_ID_PREFIX}${idOf(first)}`}>{first.name}</Link>
            {some.length > 1 && ` and ${some.length - 1} more`}:{" "}
            {first.end ? `Not ordered. ${first.end.words}` : `${describeOrder(first)} Keep this site open.`}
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
