import { type Coverage, describeMissingHistory } from "@dekuper/client/internal/explorer";
import type { ReactNode } from "react";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Empty, Skeleton } from "../../ui/page.tsx";
import type { LogQuery } from "./explorer-queries.ts";

/** Shows content that needs the chain's logs, or why it is unknown. `children` is never called for a period without data. */
export function FromLogs<Value>(props: {
  query: LogQuery<Value>;
  children: (value: Value, coverage: Coverage) => ReactNode;
}) {
  const { data, error } = props.query;
  if (data === undefined && error === null) return <Loading />;
  if (data?.coverage.extent === "none")
    return <Empty title="Unknown">{describeMissingHistory(data.coverage)}</Empty>;
  return (
    <>
      {data && props.children(data.value, data.coverage)}
      <HistoryLimit query={props.query} describe={describeMissingHistory} />
    </>
  );
}

/** Says which logs are missing, and offers to read the next page of them. */
export function HistoryLimit(props: {
  query: LogQuery<unknown>;
  describe: (coverage: Coverage) => string | undefined;
}) {
  const { data, error, isReading, readMore, retry } = props.query;
  if (error !== null) return <ErrorNotice error={error} onRetry={retry} />;
  const missing = data && props.describe(data.coverage);
  if (missing === undefined) return null;
  return (
    <div className="row spread">
      <p className="muted">{missing}</p>
      {data?.more && (
        <Button size="small" busy={isReading} onClick={readMore}>
          Read more
        </Button>
      )}
    </div>
  );
}

export function Loading({ height = "12rem" }: { height?: string }) {
  return (
    <div aria-busy="true">
      <span className="visually-hidden">Reading the chain</span>
      <Skeleton height={height} />
    </div>
  );
}
