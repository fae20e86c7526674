import type { RunOverview } from "@dekuper/client";
import { mainMetricName } from "@dekuper/client/internal/progress";
import { mayStartMore } from "@dekuper/client/internal/runs";
import { describeTally, describeTrial } from "@dekuper/client/internal/tasks";
import { formatMoney, formatSeconds, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { memo, useEffect, useEffectEvent, useRef, useState } from "react";
import type { Hex } from "viem";
import { Badge } from "../../ui/badge.tsx";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { formatMetricValue } from "../charts/curve.ts";
import { StopButton } from "../run/stop-button.tsx";
import { useRerun, withFailureNote } from "../run/use-again.ts";
import { describeMachine, useSpec } from "../run/use-spec.ts";
import { useRunView } from "../supervisor/use-watch.ts";
import type { RunListEntry } from "../watch/entries.ts";
import { endHeadline, runHeadline } from "../watch/run-headline.ts";
import { idOf } from "../watch/run-states.ts";
import type { RunDetailsLoader } from "./entry-reader.ts";
import { GroupStopButton } from "./group-stop-button.tsx";
import { comparedRunsOf, lastMetricValue, type Sweep } from "./listing.ts";
import { RepeatButton } from "./repeat-button.tsx";
import styles from "./runs.module.css";

/** Props shared by all rows. Rows are mounted during scrolling, so they receive their data instead of starting queries. */
interface RowProps {
  readonly token: Token;
  readonly reader: RunDetailsLoader | undefined;
  readonly entry: RunListEntry | undefined;
  readonly isTicked: boolean;
  readonly onTick: (runs: readonly Hex[], isTicked: boolean) => void;
}

/** How long a row must stay in view before its details are loaded, so that scrolling past sends no requests. */
const ROW_LOAD_DELAY_MS = 500;

/** Calls `onSeen` once a row has been mounted for a moment, and again after each change of `state`. */
function useOnRowSeen(state: string, onSeen: () => void): void {
  const seen = useEffectEvent(onSeen);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the state is what starts it again
  useEffect(() => {
    const timer = setTimeout(() => seen(), ROW_LOAD_DELAY_MS);
    return () => clearTimeout(timer);
  }, [state]);
}

interface RunRowProps extends RowProps {
  readonly run: RunOverview;
  readonly isTrial: boolean;
  readonly providers: string;
  /** The metric to show. Defaults to the run's main metric. */
  readonly metric: string | undefined;
  /** The current time, in Unix seconds. It does not need to advance for a finished run. */
  readonly now: number;
}

export const RunRow = memo(function RunRow({ run, entry, token, now, reader, ...row }: RunRowProps) {
  useOnRowSeen(`${run.phase} ${reader !== undefined}`, () => reader?.want([run], "row"));
  const view = useRunView(run, false);
  const [clicks, setClicks] = useState(0);
  const { note, gpu, last = view.figures, lastLine = "", end } = entry ?? {};
  const {
    title,
    text = title,
    tone,
    isLive,
    hasFailed,
  } = end && !run.isActive ? endHeadline(end) : runHeadline(run, view, now, run.allowance === undefined);
  const metric = row.metric ?? mainMetricName(last);
  const value = lastMetricValue(entry, metric ?? "");
  const [failing] = isLive ? run.conditions : [];
  const trial = note?.trial ?? run.local?.trial;
  const about = [
    run.allowance,
    trial && !trial.replica ? describeTrial(trial.values) : formatTime(run.startedAt),
    note?.resumes && "resumed",
  ];
  return (
    <article className={styles.run} aria-label={run.name} data-trial={row.isTrial}>
      <input
        type="checkbox"
        aria-label={`Compare ${run.name}`}
        checked={row.isTicked}
        onChange={({ target }) => row.onTick([idOf(run)], target.checked)}
      />
      <div className={styles.name}>
        <Link href={`/runs/${run.id}`} prefetch={false}>
          {run.name}
        </Link>
        <small>{about.filter(Boolean).join(", ")}</small>
      </div>
      <div className={styles.state}>
        <Badge tone={failing ? "warning" : tone} pulse={isLive}>
          {title}
        </Badge>
        {hasFailed && <small title={lastLine}>{lastLine.replace(/^ModuleNotFoundError: /, "")}</small>}
        {failing && <small title={failing.message}>{failing.message}</small>}
        {isLive && !failing && run.timeLimitAt && (
          <small>At most {formatSeconds(run.timeLimitAt - now)} left</small>
        )}
        {run.warmUntil && <small>Machine kept for {formatSeconds(run.warmUntil - now)}</small>}
      </div>
      <div className={styles.machine}>
        <span>{note && describeMachine(note, gpu, run.leases.length)}</span>
        <small>{row.providers}</small>
      </div>
      <div className={styles.figure}>
        <span>{value !== undefined && formatMetricValue(value)}</span>
        <small>{value !== undefined && metric}</small>
      </div>
      <div className={styles.cost}>
        <span>{formatMoney(run.cost, token)}</span>
        <small>{formatSeconds((run.endedAt ?? now) - run.startedAt)}</small>
      </div>
      <div className={styles.action}>
        {isLive || run.isActive ? (
          <StopButton run={run} view={view} size="small" />
        ) : note?.trial?.replica ? null : (
          <Button size="small" onClick={() => setClicks(clicks + 1)}>
            {hasFailed ? "Fix" : "Run again"}
          </Button>
        )}
      </div>
      {clicks > 0 && <OpenInForm key={clicks} run={run} cause={hasFailed ? lastLine || text : undefined} />}
    </article>
  );
});

/** Opens a run's task in the New run form, so that the user sees the price before ordering it again. */
function OpenInForm({ run, cause }: { run: RunOverview; cause: string | undefined }) {
  const { spec, isPending } = useSpec(run);
  const { again, isBusy, error, dialogs } = useRerun(run, spec);
  const hasBegun = useRef(false);
  useEffect(() => {
    if (isPending || isBusy || hasBegun.current) return;
    hasBegun.current = true;
    again((draft) => (cause === undefined ? draft : withFailureNote(draft, cause)));
  });
  return (
    <div className={styles.wide}>
      {error === null ? <small role="status">Loading the task…</small> : <ErrorNotice error={error} />}
      {dialogs}
    </div>
  );
}

function sweepHeadline({ tally: { running, waiting, failed, stopped, ended }, notStarted }: Sweep) {
  // Nothing shows whether the machine that has the waiting runs is still there.
  if (!running && mayStartMore(notStarted)) return { title: "Unfinished", tone: "warning" } as const;
  if (running || waiting)
    return { title: describeTally(running ? { running } : { waiting: waiting ?? 0 }), tone: "info" } as const;
  if (failed) return { title: describeTally({ failed }), tone: "bad" } as const;
  return stopped || ended
    ? ({ title: "Ended", tone: "neutral" } as const)
    : ({ title: "Succeeded", tone: "good" } as const);
}

/** Summarizes a sweep or a task with roles in one row. `entry` holds the details of its best run, or of its lead. */
export function SweepRow({
  sweep,
  entry,
  reader,
  isOpen,
  onToggle,
  ...row
}: RowProps & { sweep: Sweep; isOpen: boolean; onToggle: () => void }) {
  const { id, name, hasRoles, runs, trials, tally, ranking, cost, metric, value, best, isTied, diverged } =
    sweep;
  const end = hasRoles ? (entry?.end ?? runs[0]?.end) : undefined;
  const { title, tone } = end && !tally.running ? endHeadline(end) : sweepHeadline(sweep);
  const isMixed = !hasRoles && Object.keys(tally).length > 1;
  const scoreName = ranking?.means.length ? "mean" : ranking?.rankedBy === "best" ? "best" : "";
  const size = `${sweep.noun === "job" ? "List" : "Sweep"} of ${counted(sweep.size, sweep.noun)}`;
  useOnRowSeen(
    `${describeTally(tally)} ${runs.length} ${runs.filter(({ isActive }) => isActive).length} ${reader !== undefined}`,
    () => reader?.want(runs, "values"),
  );
  return (
    <article className={styles.run} aria-label={name}>
      <input
        type="checkbox"
        aria-label={`Compare ${name}`}
        checked={row.isTicked}
        onChange={({ target }) => row.onTick(comparedRunsOf(sweep).map(idOf), target.checked)}
      />
      <div className={styles.name}>
        <Link href={{ pathname: "/runs", query: { sweep: id } }} prefetch={false}>
          {name}
        </Link>
        <small>{hasRoles ? counted(trials.length, "member") : size}</small>
      </div>
      <div className={styles.state}>
        <Badge tone={tone}>{title}</Badge>
        {isMixed && <small title={describeTally(tally)}>{describeTally(tally)}</small>}
        {best && <small>Best: {describeTrial(best)}</small>}
        {isTied && <small>No best: all have the same {metric}</small>}
        {diverged > 0 && <small>{diverged} diverged</small>}
      </div>
      <div className={styles.machine}>
        <span>
          {entry?.note &&
            (hasRoles ? `Lead: ${describeMachine(entry.note)}` : `${describeMachine(entry.note)} each`)}
        </span>
      </div>
      <div className={styles.figure}>
        <span>{value !== undefined && formatMetricValue(value)}</span>
        <small>{value !== undefined && metric}</small>
        {value !== undefined && scoreName && <small>{scoreName}</small>}
      </div>
      <div className={styles.cost}>
        <span>{formatMoney(cost, row.token)}</span>
      </div>
      <div className={styles.action}>
        <Button size="small" aria-expanded={isOpen} onClick={onToggle}>
          {isOpen ? "Hide runs" : "Show runs"}
        </Button>
        <GroupStopButton sweep={sweep} />
        <RepeatButton sweep={sweep} />
      </div>
    </article>
  );
}
