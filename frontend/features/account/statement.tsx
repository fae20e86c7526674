"use client";

import { lineWords, type Statement, type StatementLine, statementCsv } from "@dekuper/client";
import { formatMoney, type Token, toJson } from "@dekuper/protocol";
import Link from "next/link";
import { stringToBytes } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Empty, Skeleton } from "../../ui/page.tsx";
import { saveAs } from "../../ui/save-as.ts";
import type { useStatement } from "../market/market-queries.ts";
import styles from "./account.module.css";

/** The account's movements, newest first. */
export function StatementLines(props: { query: ReturnType<typeof useStatement>; token: Token | undefined }) {
  const { data, error, refetch } = props.query;
  const token = props.token;
  if (error !== null) return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  if (data === null) return null;
  if (data === undefined || token === undefined) return <Skeleton height="6rem" />;
  if (data.lines.length === 0) return <Empty title="Nothing yet">Every payment will be listed here.</Empty>;
  return (
    <ul className={styles.statement}>
      {data.lines.toReversed().map((line) => (
        <Line key={`${line.transaction}:${line.kind}:${line.balance}`} line={line} token={token} />
      ))}
    </ul>
  );
}

function Line({ line, token }: { line: StatementLine; token: Token }) {
  const time = new Date(line.time * 1000);
  return (
    <li>
      <span>
        {lineWords(line, token)}
        {"taskId" in line && (
          <Link href={`/runs/${line.taskId}`} className={styles.run}>
            Show run
          </Link>
        )}
      </span>
      <span className={styles.amount} data-gain={line.change > 0n}>
        {line.change > 0n && "+"}
        {formatMoney(line.change, token)}
      </span>
      <time dateTime={time.toISOString()}>{time.toLocaleString()}</time>
      <span className={styles.after}>Balance {formatMoney(line.balance, token)}</span>
    </li>
  );
}

/** The same lines as files, for spreadsheets and for programs. */
export function Downloads({ statement, token }: { statement: Statement; token: Token }) {
  const save = (ending: string, text: string) =>
    saveAs(`dekuper-statement-${statement.account.slice(0, 10)}.${ending}`, stringToBytes(text));
  return (
    <span className={styles.downloads}>
      <Button size="small" onClick={() => save("csv", statementCsv(statement, token))}>
        Download CSV
      </Button>
      <Button size="small" onClick={() => save("json", toJson({ ...statement, token }))}>
        Download JSON
      </Button>
    </span>
  );
}
