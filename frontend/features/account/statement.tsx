import {
  type AccountStatement,
  type AccountStatementLine,
  describeStatementLine,
  type Statement,
  statementCsv,
  withOwnTransfers,
} from "@dekuper/client/internal/account";
import { formatMoney, type Token, toJson } from "@dekuper/protocol";
import Link from "next/link";
import { type Hex, stringToBytes } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Empty, Skeleton } from "../../ui/page.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { Time } from "../../ui/time.tsx";
import { useKey } from "../key/key-provider.tsx";
import type { useStatement } from "../market/market-queries.ts";
import { useNodeNames } from "../market/use-provider-names.ts";
import { useRuns } from "../supervisor/run-queries.ts";
import styles from "./account.module.css";
import { useAllowanceLabels } from "./use-allowance-labels.ts";
import { useGiver } from "./use-giver.ts";

const MAX_SHOWN_LINES = 100;

/** Returns display names for a statement: run names by task id, and provider names by node address. */
function useRunAndProviderNames(statement: Statement | null | undefined): ReadonlyMap<Hex, string> {
  const nodes = useNodeNames([
    ...new Set(statement?.lines.flatMap((line) => ("node" in line ? line.node : []))),
  ]);
  const runs = useRuns().data?.flatMap(({ name, tasks }) =>
    tasks.map(({ taskId }) => [taskId, name] as const),
  );
  return new Map([...nodes, ...(runs ?? [])]);
}

/** Returns a function that marks a statement's transfers between the user's own keys and allowances. */
function useOwnTransfers(): (statement: Statement) => AccountStatement {
  const { key, former } = useKey();
  const keys = [...former, ...(key ? [key] : [])].map(({ account }) => account.address);
  const allowances = useAllowanceLabels();
  const giver = useGiver();
  return (statement) => withOwnTransfers(statement, { keys, allowances, giver });
}

/** Lists the account's transactions, newest first. */
export function StatementLines(props: { query: ReturnType<typeof useStatement>; token: Token | undefined }) {
  const { data, error, refetch } = props.query;
  const token = props.token;
  const names = useRunAndProviderNames(data);
  const markOwnTransfers = useOwnTransfers();
  if (error !== null) return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  if (data === null) return null;
  if (data === undefined || token === undefined) return <Skeleton height="6rem" />;
  if (data.lines.length === 0) return <Empty title="Nothing yet">Every payment will be listed here.</Empty>;
  return (
    <ul className={styles.statement}>
      {markOwnTransfers(data)
        .lines.slice(-MAX_SHOWN_LINES)
        .toReversed()
        .map((line) => (
          <StatementRow
            key={`${line.transaction}:${line.kind}:${line.balance}`}
            line={line}
            names={names}
            token={token}
          />
        ))}
      {data.lines.length > MAX_SHOWN_LINES && (
        <li>The downloads have {data.lines.length - MAX_SHOWN_LINES} earlier ones.</li>
      )}
    </ul>
  );
}

function StatementRow({
  line,
  names,
  token,
}: {
  line: AccountStatementLine;
  names: ReadonlyMap<Hex, string>;
  token: Token;
}) {
  return (
    <li>
      <span>
        {describeStatementLine(line, token, { names })}
        {"taskId" in line && (
          <Link href={`/runs/${line.taskId}`} className={styles.run}>
            {names.get(line.taskId) ?? "Show run"}
          </Link>
        )}
      </span>
      <span className={styles.amount} data-gain={line.change > 0n}>
        {line.change > 0n && "+"}
        {formatMoney(line.change, token)}
      </span>
      <Time at={line.time} />
      <span className={styles.after}>{formatMoney(line.balance, token)} left, including reserved</span>
    </li>
  );
}

/** Buttons that download the statement as CSV or JSON. */
export function StatementDownloads({ statement, token }: { statement: Statement; token: Token }) {
  const names = useRunAndProviderNames(statement);
  const marked = useOwnTransfers()(statement);
  const save = (ending: string, text: string) =>
    saveAs(`dekuper-statement-${statement.account.slice(0, 10)}.${ending}`, stringToBytes(text));
  return (
    <span className={styles.downloads}>
      <Button size="small" onClick={() => save("csv", statementCsv(marked, token, names))}>
        Download CSV
      </Button>
      <Button size="small" onClick={() => save("json", toJson({ ...marked, token }))}>
        Download JSON
      </Button>
    </span>
  );
}
