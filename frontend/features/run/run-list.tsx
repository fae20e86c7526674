"use client";

import { type RunSummary, runName, type SpendingKey } from "@dekuper/client";
import { formatMoney, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { useState } from "react";
import { Badge } from "../../ui/badge.tsx";
import button from "../../ui/button.module.css";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Empty, PageHeader, Skeleton } from "../../ui/page.tsx";
import { useNow } from "../../ui/use-now.ts";
import { KeyReminder } from "../key/key-file.tsx";
import { useKey } from "../key/key-provider.tsx";
import { SignInDialog } from "../key/sign-in-dialog.tsx";
import { useRuns, useToken } from "../market/market-queries.ts";
import { keptEndReason } from "../watch/end-reasons.ts";
import { useRunView } from "../watch/watches-provider.tsx";
import styles from "./run-list.module.css";
import { costSoFar, endingWords, runWords } from "./run-words.ts";
import { useEnding } from "./use-ending.ts";
import { useProviderNames } from "./use-provider-names.ts";

/** All runs of this browser's key, newest first. */
export function RunList() {
  const { key, newest, isSafe } = useKey();
  const [open, setOpen] = useState(false);
  return (
    <>
      <PageHeader title="My runs" action={<NewRun />} />
      {key !== undefined && (!isSafe || key !== newest) && (
        <div className={styles.reminder}>
          <KeyReminder />
        </div>
      )}
      {key === undefined ? (
        <Empty
          title="Sign in to see your runs"
          action={
            <Button variant="primary" onClick={() => setOpen(true)}>
              Sign in
            </Button>
          }
        >
          You see them in every browser in which you sign in with the same wallet.
        </Empty>
      ) : (
        <Runs spendingKey={key} />
      )}
      <SignInDialog open={open && key === undefined} onClose={() => setOpen(false)} />
    </>
  );
}

function NewRun() {
  return (
    <Link href="/submit" className={button.button} data-variant="primary" data-size="medium">
      New run
    </Link>
  );
}

function Runs({ spendingKey }: { spendingKey: SpendingKey }) {
  const { data, error, refetch } = useRuns();
  const token = useToken();
  if (error !== null && data === undefined)
    return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  if (data === undefined || token === undefined) return <Skeleton height="8rem" />;
  if (data.length === 0) {
    return (
      <Empty title="No run yet" action={<NewRun />}>
        The first one takes about a minute.
      </Empty>
    );
  }
  return (
    <ul className={styles.list}>
      {data.map((run) => (
        <li key={run.taskId}>
          <Row run={run} name={runName(spendingKey, run.order)} token={token} />
        </li>
      ))}
    </ul>
  );
}

function Row({ run, name, token }: { run: RunSummary; name: string; token: Token }) {
  const now = useNow();
  const provider = useProviderNames(run);
  const ending = useEnding(run);
  const Words = run.state === "running" ? LiveBadge : EndedBadge;
  return (
    <Link href={`/runs/${run.taskId}`} className={styles.row}>
      <span className={styles.name}>
        <strong>{name}</strong>
        <span>{provider}</span>
      </span>
      <span className={styles.when}>{new Date(run.orderedAt * 1000).toLocaleString()}</span>
      <span className={styles.money}>{formatMoney(costSoFar(run, now), token)}</span>
      <span className={styles.badge}>
        <Words run={run} ending={ending && endingWords(ending, keptEndReason(run.taskId))} now={now} />
      </span>
    </Link>
  );
}

interface BadgeProps {
  readonly run: RunSummary;
  readonly ending: ReturnType<typeof endingWords> | undefined;
  readonly now: number;
}

function LiveBadge({ run, now }: BadgeProps) {
  const { title, tone, isLive } = runWords(run, useRunView(run.taskId), now, keptEndReason(run.taskId));
  return (
    <Badge tone={tone} pulse={isLive}>
      {title}
    </Badge>
  );
}

function EndedBadge({ run, ending, now }: BadgeProps) {
  const { title, tone } = ending ?? runWords(run, {}, now, keptEndReason(run.taskId));
  return <Badge tone={tone}>{title}</Badge>;
}
