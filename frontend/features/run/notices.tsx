import { shortfallOfRunning } from "@dekuper/client/internal/account";
import { describePace, paceOf } from "@dekuper/client/internal/progress";
import { describeIncidents } from "@dekuper/client/internal/runs";
import { formatSeconds, type Token } from "@dekuper/protocol";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { NoticeList } from "../../ui/notice-list.tsx";
import { LowBalanceNotice } from "../account/short-balance.tsx";
import { useCommitments } from "../market/market-queries.ts";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import { ConditionNotice, useConditions, useRotationWarnings } from "./conditions.tsx";
import { ExtendButton } from "./extend-button.tsx";
import { statusWarningsOf } from "./warnings.ts";

interface Props extends RunSectionProps {
  readonly token: Token;
  readonly now: number;
  /** True while the user's own run is live and paid for. */
  readonly isRunning: boolean;
  readonly isSimulated: boolean;
  /** When the machine that is kept after the run is released, as Unix time. */
  readonly keptUntil: number | undefined;
  readonly onMove: () => void;
}

/** Shows the most urgent of a run's notices, and folds the rest. Failures come first, then what costs money or ends the run. */
export function RunNotices(props: Props) {
  const { run, view, token, now, isRunning, keptUntil, onMove } = props;
  const watch = useRunViewStore(run);
  const { data: commitments } = useCommitments(isRunning ? run.consumer : undefined);
  const shortfall = isRunning && commitments && shortfallOfRunning(commitments, run.leases);
  // A stop that fails is billed.
  const conditions = useConditions(run).toSorted(
    (a, b) => Number(b.type === "stop") - Number(a.type === "stop"),
  );
  const pace =
    view.end?.kind === "succeeded" ? undefined : paceOf({ run, statuses: view.sites ?? [view.status], now });
  const overrun = pace && describePace(pace, token).warning;
  const needed = pace?.overrun?.extendSeconds;
  const warnings = new Set([
    ...(keptUntil ? [`The machine is kept for ${formatSeconds(keptUntil - now)}. Billing continues.`] : []),
    ...useRotationWarnings(run),
    // Its condition says more than the notice of an unconfirmed stop.
    ...(view.notice === undefined || conditions[0]?.type === "stop" ? [] : [view.notice]),
    ...(isRunning ? statusWarningsOf(props) : []),
    ...describeIncidents(view.incidents ?? [], {
      workers: view.status?.workers.length,
      isKept: Boolean(keptUntil),
    }),
  ]);
  return (
    <NoticeList>
      {conditions.map((condition) => (
        <ConditionNotice
          key={`${condition.type} ${condition.lease}`}
          {...{ run, view, now, onMove, condition }}
        />
      ))}
      {view.error !== undefined && <ErrorNotice error={view.error} onRetry={() => watch?.follow()} />}
      {shortfall && <LowBalanceNotice shortfall={shortfall} token={token} />}
      {overrun && (
        <Notice tone="warning">
          <div className="row spread">
            <p>{overrun}</p>
            {needed !== undefined && <ExtendButton run={run} token={token} needed={needed} />}
          </div>
        </Notice>
      )}
      {[...warnings].map((text) => (
        <Notice key={text} tone="warning">
          <p>
            <InlineCode text={text} />
          </p>
        </Notice>
      ))}
    </NoticeList>
  );
}
