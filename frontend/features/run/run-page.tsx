import type { RunOverview } from "@dekuper/client";
import { findRunByNameOrId } from "@dekuper/client/internal/runs";
import { isDekuperError, type RunStatus, type Token } from "@dekuper/protocol";
import dynamic from "next/dynamic";
import Link from "next/link";
import { useRouter } from "next/router";
import { useState } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Empty, PageHeader, Skeleton } from "../../ui/page.tsx";
import { SignInPrompt } from "../account/sign-in-dialog.tsx";
import { MainChart, RunCharts } from "../charts/charts.tsx";
import { FilesTab } from "../files/files-tab.tsx";
import { useKey } from "../key/key-provider.tsx";
import { usePaymentToken } from "../market/market-queries.ts";
import { OrderPage } from "../order/order-page.tsx";
import { ORDER_ID_PREFIX } from "../order/place-order.ts";
import { useBilledRuns, useRun } from "../supervisor/run-queries.ts";
import { useAccess } from "../supervisor/supervision-provider.tsx";
import { useRunView, useRunViewStore } from "../supervisor/use-watch.ts";
import { idOf } from "../watch/run-states.ts";
import { Log, LogTab } from "../workers/log.tsx";
import { describeWorkerCounts } from "../workers/worker-messages.ts";
import { Workers } from "../workers/workers.tsx";
import { Details, RunEventList } from "./details.tsx";
import styles from "./run.module.css";
import { RunHeader } from "./run-head.tsx";
import { RunMap } from "./run-map.tsx";
import { tabsOf } from "./run-tabs.ts";
import { TrainingRuns } from "./training.tsx";
import { useSpec } from "./use-spec.ts";

const ShellTab = dynamic(async () => (await import("../workers/shell-tab.tsx")).ShellTab);
const TunedModel = dynamic(async () => (await import("../tuned/tuned-model.tsx")).TunedModel);
const NotebookTab = dynamic(async () => (await import("../notebook/notebook-tab.tsx")).NotebookTab);

/** Returns whether a provider is finishing or has finished the run, in which case its connections are expected to be down. */
const hasEnded = (site: RunStatus | undefined): boolean => site?.phase === "ending" || site?.phase === "over";

/** The page of the run whose task id is in the URL, or of a pending order. */
export function RunPage() {
  const { id } = useRouter().query;
  if (typeof id !== "string") return null;
  if (id.startsWith(ORDER_ID_PREFIX)) return <OrderPage key={id} id={id} />;
  return <RunLoader key={id} id={id} />;
}

/** Looks up a run and shows it. `id` may be a prefix, because the CLI prints shortened ids. */
function RunLoader({ id }: { id: string }) {
  const { data: run, error, refetch } = useRun(id);
  const token = usePaymentToken();
  if (run?.tasks.length === 0) return <OrderPage id={ORDER_ID_PREFIX + idOf(run)} />;
  if (run && token) return <RunPageContent key={idOf(run)} run={run} token={token} />;
  return (
    <>
      <PageHeader title="Run" />
      {isDekuperError(error) && error.details.isDeleted ? (
        <DeletedRun message={error.message} />
      ) : run === null ? (
        <MissingRun id={id} />
      ) : error === null ? (
        <Skeleton height="12rem" />
      ) : (
        <ErrorNotice error={error} onRetry={() => void refetch()} />
      )}
    </>
  );
}

const DeletedRun = ({ message }: { message: string }) => (
  <Empty title="This run was deleted" action={<Link href="/runs">My runs</Link>}>
    {message} Only your downloads and its payments remain.
  </Empty>
);

/** A shortened id is looked up only in the list of runs, which lacks the deleted ones. */
function MissingRun({ id }: { id: string }) {
  const { data: billed = [] } = useBilledRuns();
  try {
    findRunByNameOrId(billed, id);
  } catch (error) {
    if (isDekuperError(error) && error.details.isDeleted) return <DeletedRun message={error.message} />;
  }
  return (
    <Empty title="There is no such run" action={<Link href="/runs">My runs</Link>}>
      This address does not match any of your runs.
    </Empty>
  );
}

function RunPageContent({ run, token }: { run: RunOverview; token: Token }) {
  const { key } = useKey();
  const { query } = useRouter();
  const view = useRunView(run);
  const watch = useRunViewStore(run);
  const access = useAccess(run);
  const { spec, isPending: isSpecPending } = useSpec(run);
  const shown = { run, view, spec };
  const tabs = tabsOf(shown.spec);
  const tab = tabs.find((name) => name.toLowerCase() === query.tab) ?? tabs[0];
  const [rank, setRank] = useState<number>();
  // Once opened, the shell stays mounted while other tabs are shown, as does JupyterLab.
  const [hasShell, setHasShell] = useState(false);
  if (tab === "Shell" && !hasShell) setHasShell(true);
  const onChoose = (rank: number | undefined) => {
    setRank(rank);
    watch?.readLog(rank ?? 0);
  };
  const workers = view.status?.workers ?? [];
  if (watch === undefined)
    return (
      <div className="stack">
        <RunHeader {...shown} token={token} />
        {key ? (
          <Empty title="Log and files are private">This run belongs to another account.</Empty>
        ) : (
          <SignInPrompt title="Log and files are private" />
        )}
        <Details {...shown} />
      </div>
    );
  return (
    <div className="stack">
      <RunHeader {...shown} token={token} />
      <nav className={styles.tabs} aria-label="Run">
        {tabs.map((name) => (
          <Link
            key={name}
            href={`/runs/${run.id}${name === tabs[0] ? "" : `?tab=${name.toLowerCase()}`}`}
            shallow
            aria-current={name === tab ? "page" : undefined}
          >
            {name}
          </Link>
        ))}
      </nav>
      {tab === "Overview" && (
        <>
          {view.isSettled && <TunedModel {...shown} />}
          <div className={styles.overview}>
            <MainChart {...shown} />
            <Log key={rank} view={view} rank={rank} />
          </div>
          <RunEventList moments={view.moments} />
          <TrainingRuns run={run} token={token} />
          {run.state === "running" && run.leases.length > 1 && !view.sites?.some(hasEnded) && (
            <RunMap leases={run.leases} sites={view.sites ?? []} />
          )}
          {workers.length > 1 && (
            <>
              <h2>
                Workers <span className="muted">{describeWorkerCounts(workers)}</span>
              </h2>
              <Workers workers={workers} log={view.log} rank={rank} onChoose={onChoose} />
            </>
          )}
        </>
      )}
      {tab === "Log" && <LogTab name={run.name} view={view} rank={rank} onChoose={onChoose} />}
      {tab === "Charts" && <RunCharts {...shown} token={token} />}
      {hasShell && access && !isSpecPending && (
        <div hidden={tab !== "Shell"}>
          <ShellTab {...shown} links={access.links} />
        </div>
      )}
      {tabs[0] === "JupyterLab" && (
        <div hidden={tab !== "JupyterLab"}>
          <NotebookTab {...shown} />
        </div>
      )}
      {tab === "Files" && <FilesTab {...shown} />}
      {tab === "Details" && <Details {...shown} />}
    </div>
  );
}
