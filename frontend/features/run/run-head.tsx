import { shortfallOfRunning } from "@dekuper/client/internal/account";
import { describeWorkAtRisk } from "@dekuper/client/internal/runs";
import {
  describeSnapshot,
  formatMoney,
  formatSeconds,
  type Token,
  USAGE_GAP_SECONDS,
} from "@dekuper/protocol";
import Link from "next/link";
import { Fragment, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Card } from "../../ui/page.tsx";
import { Title } from "../../ui/title.tsx";
import { useNow } from "../../ui/use-now.ts";
import { ResultDownload } from "../files/result.tsx";
import { SignatureCheck } from "../files/signature-check.tsx";
import { formatMbOrGb } from "../gpus/models.ts";
import { useCommitments } from "../market/market-queries.ts";
import { useNodeOffers, useProviderNames } from "../market/use-provider-names.ts";
import { useRunNote } from "../supervisor/use-lineage.ts";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import { runHeadline } from "../watch/run-headline.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import { RerunActions } from "./again.tsx";
import { DeleteButton } from "./delete-button.tsx";
import { ExtendButton } from "./extend-button.tsx";
import { MoveButton } from "./move-button.tsx";
import { RunNotices } from "./notices.tsx";
import { RunOrigin } from "./origin.tsx";
import { RunPace } from "./pace.tsx";
import styles from "./run.module.css";
import { hasOnlySimulated, onlyModelOf } from "./simulated.ts";
import { StopButton } from "./stop-button.tsx";
import { describeMachine } from "./use-spec.ts";

/** The header of a run's page, with its state, hardware, cost and action buttons. */
export function RunHeader({ token, ...shown }: RunSectionProps & { token: Token }) {
  const { run, view } = shown;
  const note = useRunNote(run);
  const watch = useRunViewStore(run);
  const providers = useProviderNames(run);
  const machines = useNodeOffers(run.leases.map(({ node }) => node)).flatMap(
    (offer) => offer?.machines ?? [],
  );
  const isSimulated =
    note !== undefined && note.resources.gpus > 0 && hasOnlySimulated(machines, note.resources.gpuModel);
  const now = useNow();
  const isMine = watch !== undefined;
  const words = runHeadline(run, view, now, isMine);
  const [isMoveOpen, setMoveOpen] = useState(false);
  const isRunning = isMine && words.isLive && run.state === "running";
  const keptUntil = run.isActive ? (run.warmUntil ?? view.status?.keepsUntil) : undefined;
  const { gpu, samples = [] } = view.usage ?? {};
  const [sampledAt = 0, , percent = null, usedMiB] = samples.at(-1) ?? [];
  return (
    <>
      <Title text={`${run.name}: ${words.shortTitle ?? words.title}`} />
      <div className={styles.title}>
        <h1>{run.name}</h1>
        {isMine && (
          <div className="row">
            {(words.isLive || keptUntil) && run.phase !== "stopping" && (
              <ExtendButton run={run} token={token} />
            )}
            {words.isLive && run.phase !== "stopping" && run.state !== "left" && (
              <MoveButton run={run} token={token} isOpen={isMoveOpen} setOpen={setMoveOpen} />
            )}
            {(words.isLive || keptUntil) && <StopButton run={run} view={view} />}
            {!words.isLive && !words.hasFailed && <RerunActions {...shown} words={words} />}
            {!words.isLive && <DeleteButton name={run.name} runs={[run]} />}
          </div>
        )}
      </div>
      {isMine && <RunOrigin run={run} note={note} />}
      <Card className={styles.state} padded={false}>
        <div className={styles.facts}>
          <div>
            <h2 className={styles.stateTitle} data-tone={words.tone} data-live={words.isLive}>
              {words.title}
            </h2>
            <p className="muted" role="status">
              <InlineCode text={words.text ?? `Ordered ${formatTime(run.startedAt)}`} />
            </p>
          </div>
          <p className="muted">
            <strong>
              {note
                ? describeMachine(
                    note,
                    gpu?.name ?? onlyModelOf(machines, note.resources.gpuModel),
                    run.leases.length,
                  )
                : "Machine"}
            </strong>{" "}
            at {providers}
            {isSimulated && " (simulated GPU)"}
            {gpu &&
              percent !== null &&
              words.isLive &&
              now - sampledAt <= USAGE_GAP_SECONDS &&
              `. GPU ${Math.round(percent)} %, ${formatMbOrGb(usedMiB ?? 0)} of ${formatMbOrGb(gpu.memoryMiB)}`}
          </p>
          <p className="muted">
            <strong>{formatMoney(run.cost, token)}</strong> {run.isActive ? "so far" : "in total"}, at{" "}
            {formatMoney(run.ratePerHour, token)} an hour
            {run.controller && " plus its controller"}. <BillLinks run={run} />
          </p>
        </div>
        {view.end?.kind !== "succeeded" && <RunPace {...shown} token={token} now={now} />}
        <RunNotices
          {...shown}
          {...{ token, now, isRunning, isSimulated, keptUntil }}
          onMove={() => setMoveOpen(true)}
        />
        {isRunning && <RunOutlook {...shown} now={now} />}
        {isMine && !words.isLive && <ResultDownload {...shown} isMain={!words.hasFailed} now={now} />}
        {isMine && <SignatureCheck {...shown} />}
        {isMine && words.hasFailed && <RerunActions {...shown} words={words} />}
      </Card>
    </>
  );
}

/** A run that has changed providers has a bill for each order. */
function BillLinks({ run: { tasks } }: Pick<RunSectionProps, "run">) {
  return tasks.map(({ taskId }, at) => (
    <Fragment key={taskId}>
      {at > 0 && ", "}
      <Link href={`/tasks/${taskId}`} prefetch={false} className="one-line">
        {tasks.length === 1 ? "See the bill" : `Bill ${at + 1}`}
      </Link>
    </Fragment>
  ));
}

/** Says when an active run will end, and what a lost provider would cost. */
function RunOutlook({ run, view, now }: RunSectionProps & { now: number }) {
  const { data: commitments } = useCommitments(run.consumer);
  const [permission, setPermission] = useState(globalThis.Notification?.permission);
  const shortfall = commitments && shortfallOfRunning(commitments, run.leases);
  const snapshot = describeSnapshot(view.sites ?? [], now);
  const whoReplaces = run.supervisor?.isController
    ? "If the provider fails, the run's controller moves it to another."
    : view.canReplace
      ? "The run continues, but a failed provider is not replaced until you return."
      : "If the provider fails, this browser cannot move the run.";
  const sentences = [
    commitments &&
      !shortfall &&
      run.timeLimitAt &&
      `Ends in ${formatSeconds(run.timeLimitAt - now)} at the latest.`,
    run.extendedSeconds > 0 && `Extended by ${formatSeconds(run.extendedSeconds)}.`,
    snapshot && `Last snapshot: ${snapshot}.`,
    view.status?.phase === "running" &&
      `Losing the provider would cost ${describeWorkAtRisk(run, view.sites ?? [], now)}.`,
    (view.phase ?? run.phase) === "running" &&
      view.status?.phase === "running" &&
      view.silentSince === undefined &&
      `You may close this page. ${whoReplaces}`,
  ];
  return (
    <div className="row spread">
      <p className="muted">{sentences.filter(Boolean).join(" ")}</p>
      {permission === "default" && (
        <Button size="small" onClick={() => void Notification.requestPermission().then(setPermission)}>
          Notify me
        </Button>
      )}
    </div>
  );
}
