import type { MarketNode } from "@dekuper/client/internal/market";
import type { OwnerConsole } from "@dekuper/client/internal/peers";
import { type DailyEarning, earningsCsv, formatMoney, sumEarnings, type Token } from "@dekuper/protocol";
import { useQueries } from "@tanstack/react-query";
import { useState } from "react";
import { stringToBytes } from "viem";
import { BarChart } from "../../ui/bar-chart.tsx";
import { Button } from "../../ui/button.tsx";
import { SelectField } from "../../ui/field.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { Notice } from "../../ui/notice.tsx";
import { Card, Cards, Empty, Skeleton } from "../../ui/page.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { daysOf, reportPeriodsAt } from "./periods.ts";
import styles from "./provide.module.css";
import { nameOf } from "./use-owned-nodes.ts";

/** Charts and exports the daemons' own records of their sales, which need no scan of the chain's logs. */
export function EarningsSection({
  access,
  nodes,
  token,
}: {
  access: OwnerConsole;
  nodes: readonly MarketNode[];
  token: Token;
}) {
  const [choice, setChoice] = useState({ period: "", node: "" });
  const periods = reportPeriodsAt(new Date());
  const period = periods.find(({ label }) => label === choice.period) ?? periods[0];
  const only = nodes.find(({ address }) => address === choice.node);
  const chosen = only ? [only] : nodes;
  const refetchInterval = useNetwork().local ? 5_000 : 300_000;
  const reports = useQueries({
    queries: chosen.map((node) => ({
      queryKey: ["owner earnings", node.address, period, access.expiry],
      queryFn: async ({ signal }: { signal: AbortSignal }) =>
        (await access.earnings(node.address, period, signal)).map((line) => ({
          ...line,
          node: node.address,
          name: nameOf(node),
        })),
      refetchInterval,
    })),
  });
  const isLoading = reports.some(({ isFetched }) => !isFetched);
  const missing = chosen.filter((_, at) => reports[at]?.isFetched && reports[at].data === undefined);
  const lines = reports
    .flatMap(({ data = [] }) => data)
    .sort((one, other) => one.day.localeCompare(other.day));
  const days = daysOf(period);
  const save = (): void =>
    saveAs(
      `dekuper-earnings-${days[0]}-to-${days.at(-1)}.csv`,
      stringToBytes(earningsCsv(lines, ["day", "node", "name", "model"], token)),
    );
  return (
    <section className={`stack ${styles.block}`} aria-label="Earnings and use">
      <div className="row spread">
        <h2>Earnings and use</h2>
        <Button size="small" disabled={isLoading || lines.length === 0} onClick={save}>
          Download CSV
        </Button>
      </div>
      <div className="row">
        <SelectField
          label="Period"
          value={period.label}
          onChange={({ target }) => setChoice({ ...choice, period: target.value })}
        >
          {periods.map(({ label }) => (
            <option key={label}>{label}</option>
          ))}
        </SelectField>
        {nodes.length > 1 && (
          <SelectField
            label="Node"
            value={choice.node}
            onChange={({ target }) => setChoice({ ...choice, node: target.value })}
          >
            <option value="">All nodes</option>
            {nodes.map((node) => (
              <option key={node.address} value={node.address}>
                {nameOf(node)}
              </option>
            ))}
          </SelectField>
        )}
      </div>
      {missing.length > 0 && (
        <Notice tone="warning">
          Charts and CSV leave out {new Intl.ListFormat("en").format(missing.map(nameOf))}, which sent no
          report. The payments below cover all nodes.
        </Notice>
      )}
      {isLoading ? (
        <Skeleton height="14rem" />
      ) : (
        missing.length < chosen.length && <DailyCharts lines={lines} days={days} token={token} />
      )}
      <p className="muted">
        Days are in UTC. A running lease is paid at least once an hour, so today's figures lag.
      </p>
    </section>
  );
}

function DailyCharts({
  lines,
  days,
  token,
}: {
  lines: readonly DailyEarning[];
  days: readonly string[];
  token: Token;
}) {
  if (lines.length === 0)
    return (
      <Empty title="No payments in this period">
        <code>dekuper node why</code> shows which requests a node accepted, and why it declined the others.
      </Empty>
    );
  const byDay = Map.groupBy(lines, ({ day }) => day);
  const sums = days.map((day) => ({
    key: day,
    label: formatTime(Date.parse(day) / 1000, "utc-day"),
    ...sumEarnings(byDay.get(day) ?? []),
  }));
  const total = sumEarnings(lines);
  const hours = (seconds: number): string =>
    `${(seconds / 3600).toLocaleString("en", { maximumFractionDigits: 2 })} GPU hours`;
  return (
    <Cards>
      <Card>
        <BarChart
          total={{ text: formatMoney(total.earned, token), label: "earned, after the fee" }}
          bars={sums.map((day) => ({
            ...day,
            size: Number(day.earned),
            text: formatMoney(day.earned, token),
          }))}
        />
      </Card>
      <Card>
        <BarChart
          total={{ text: hours(total.gpuSeconds), label: "rented" }}
          bars={sums.map((day) => ({ ...day, size: day.gpuSeconds, text: hours(day.gpuSeconds) }))}
        />
      </Card>
    </Cards>
  );
}
