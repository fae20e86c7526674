"use client";

import { type RunSummary, runName } from "@dekuper/client";
import { formatCost, formatMoney, formatSeconds, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { useParams } from "next/navigation";
import { type Hex, isHex } from "viem";
import { HexText } from "../../ui/address.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Facts } from "../../ui/facts.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, Empty, PageHeader, Section, Skeleton } from "../../ui/page.tsx";
import { useNow } from "../../ui/use-now.ts";
import { Charts } from "../charts/charts.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useRun, useToken } from "../market/market-queries.ts";
import { keptEndReason } from "../watch/end-reasons.ts";
import type { RunView } from "../watch/run-view.ts";
import { useRunView } from "../watch/watches-provider.tsx";
import { WorkerLogs } from "../workers/worker-logs.tsx";
import { Again } from "./again.tsx";
import { BalanceNotice } from "./balance-notice.tsx";
import { Files } from "./files.tsx";
import styles from "./run.module.css";
import { RunMap } from "./run-map.tsx";
import { costSoFar, runWords, stopsAt } from "./run-words.ts";
import { StopButton } from "./stop-button.tsx";
import { useProviderNames } from "./use-provider-names.ts";

/** Maximum number of events to show, the newest ones. */
const MOMENTS = 5;

/** One run, by its task id. */
export function RunPage() {
  const { id } = useParams<{ id: string }>();
  if (isHex(id) && id.length === 66) return <KnownRun id={id} />;
  return (
    <>
      <PageHeader title="Run" />
      <Empty title="There is no such run" action={<Link href="/runs">My runs</Link>}>
        The address of this page is not complete.
      </Empty>
    </>
  );
}

function KnownRun({ id }: { id: Hex }) {
  const { data: run, error, refetch } = useRun(id);
  const token = useToken();
  if (run !== undefined && token !== undefined) return <RunDetails run={run} token={token} />;
  return (
    <>
      <PageHeader title="Run" />
      {error !== null ? (
        <ErrorNotice error={error} onRetry={() => void refetch()} />
      ) : (
        <Skeleton height="12rem" />
      )}
    </>
  );
}

function RunDetails({ run, token }: { run: RunSummary; token: Token }) {
  const { key } = useKey();
  const provider = useProviderNames(run);
  const now = useNow();
  const isMine = key?.account.address === run.consumer;
  const view = useRunView(isMine ? run.taskId : undefined);
  const words = runWords(run, view, now, keptEndReason(run.taskId));
  return (
    <>
      <PageHeader title={isMine ? runName(key, run.order) : "Run"} lead={`At ${provider}`} />
      <Card className={styles.state}>
        <div className={styles.head}>
          <div role="status">
            <h2 className={styles.stateTitle} data-tone={words.tone} data-live={words.isLive}>
              {words.title}
            </h2>
            {words.text !== undefined && (
              <p>
                <InlineCode text={words.text} />
              </p>
            )}
          </div>
          <p className={styles.money}>
            <strong>{formatMoney(costSoFar(run, now), token)}</strong>
            {words.isLive ? " so far, " : " paid, "}
            {formatCost(run.ratePerHour, token)} an hour
          </p>
          {isMine && words.isLive && <StopButton run={run} />}
        </div>
        {words.isLive && (
          <p className={styles.muted}>
            Stops by itself in {formatSeconds(Math.max(0, stopsAt(run, view.status?.startedAt) - now))}.
          </p>
        )}
        {isMine && words.isLive && <BalanceNotice run={run} token={token} />}
        {view.moments.length > 0 && <Moments moments={view.moments.slice(-MOMENTS)} />}
        {view.notice !== undefined && <Notice tone="warning">{view.notice}</Notice>}
        {view.error !== undefined && <ErrorNotice error={view.error} />}
        {isMine && !words.isLive && <Again run={run} view={view} words={words} />}
      </Card>
      {isMine ? (
        <>
          {words.isLive && run.leases.length > 1 && <RunMap leases={run.leases} sites={view.sites ?? []} />}
          <WorkerLogs taskId={run.taskId} view={view} isLive={words.isLive} />
          <Charts figures={view.figures} />
          <Section title="Files">
            <Files taskId={run.taskId} view={view} />
          </Section>
        </>
      ) : (
        <Empty title="Log and files are private">Sign in with the wallet that paid for this run.</Empty>
      )}
      <Details run={run} view={view} />
    </>
  );
}

/** Lists the losses of workers and the restarts. */
function Moments({ moments }: Pick<RunView, "moments">) {
  return (
    <ol className={styles.moments} aria-label="What happened">
      {moments.map(({ time, words }) => {
        const date = new Date(time * 1000);
        return (
          <li key={`${time} ${words}`}>
            <time dateTime={date.toISOString()}>{date.toLocaleTimeString()}</time>
            {words}
          </li>
        );
      })}
    </ol>
  );
}

function Details({ run, view }: { run: RunSummary; view: RunView }) {
  const statement = view.status?.result?.statement;
  return (
    <details className={styles.details}>
      <summary>Details</summary>
      <Facts
        facts={[
          ["Task", <HexText key="task" value={run.taskId} label="task id" />],
          ...run.leases.map(
            ({ node }) =>
              ["Provider's address", <HexText key={node} value={node} label="node address" />] as const,
          ),
          ["Ordered", new Date(run.orderedAt * 1000).toLocaleString()],
          ["Longest run", formatSeconds(stopsAt(run, 0))],
          ["Paid ahead", formatSeconds(run.order.prepaid)],
          ...(statement === undefined
            ? []
            : ([
                ["Image", <HexText key="image" value={statement.image} label="image digest" />],
                [
                  "Files and logs",
                  <HexText key="delivery" value={statement.delivery} label="delivery digest" />,
                ],
              ] as const)),
          ...run.leases.flatMap(({ result }) =>
            result === undefined
              ? []
              : [["Result on chain", <HexText key={result} value={result} label="result digest" />] as const],
          ),
        ]}
      />
    </details>
  );
}
