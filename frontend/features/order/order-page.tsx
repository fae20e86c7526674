import type { RunOverview } from "@dekuper/client";
import { isAbandonedOrder } from "@dekuper/client/internal/runs";
import { errorOf } from "@dekuper/client/internal/storage";
import { formatCost } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import Link from "next/link";
import Router from "next/router";
import { useEffect } from "react";
import { isHash } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Card, Empty, PageHeader, Skeleton } from "../../ui/page.tsx";
import { Title } from "../../ui/title.tsx";
import { saveImportedDraft } from "../draft/kept-drafts.ts";
import { draftOfRun } from "../draft/sealed-drafts.ts";
import { useKey } from "../key/key-provider.tsx";
import { usePaymentToken } from "../market/market-queries.ts";
import { recordIdOfOrder } from "../storage/older-formats/run-stores.ts";
import { useRuns } from "../supervisor/run-queries.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useRunView, useRunViewStore } from "../supervisor/use-watch.ts";
import { describeOrder } from "../watch/order-progress.ts";
import { idOf } from "../watch/run-states.ts";
import styles from "./order.module.css";
import { ORDER_ID_PREFIX } from "./place-order.ts";

const ORDER_STEP_LABELS = { waiting: "Waiting", hiring: "Launching", running: "Running" } as const;

/** The page of a run whose order is not on the chain yet. `id` is a prefixed record id, or an order id from Dekuper 0.2.0. */
export function OrderPage({ id }: { id: string }) {
  const { key } = useKey();
  const { data: runs, error, refetch } = useRuns();
  const token = usePaymentToken();
  const own = id.slice(ORDER_ID_PREFIX.length);
  const { data: recordId } = useQuery({
    queryKey: ["order", id],
    queryFn: async () => (isHash(own) ? own : ((await recordIdOfOrder(id)) ?? null)),
  });
  const run = runs?.find((one) => idOf(one) === recordId);
  const ordered = run?.tasks.length ? run.id : undefined;
  useEffect(() => void (ordered && Router.replace(`/runs/${ordered}`)), [ordered]);
  if (key && (runs === undefined || recordId === undefined))
    return error ? <ErrorNotice error={error} onRetry={() => void refetch()} /> : <Skeleton height="12rem" />;
  if (run === undefined)
    return (
      <Empty title="This browser has no such order" action={<Link href="/runs">My runs</Link>}>
        If it has become a run, it is in your list.
      </Empty>
    );
  const rate = run.local?.agreedRate;
  const price = token && rate !== undefined ? `${formatCost(rate, token)} an hour` : undefined;
  return (
    <>
      <Title text={run.name} />
      <PageHeader title={run.name} lead={price && `At most ${price}`} />
      <Card className="stack">
        {run.end && !ordered ? <NotOrderedNotice run={run} /> : <Progress run={run} price={price} />}
      </Card>
    </>
  );
}

function NotOrderedNotice({ run: { end, local } }: { run: RunOverview }) {
  const access = useSupervision()?.dekuper.account.access();
  const error = end?.error;
  const backToDraft = async (): Promise<void> => {
    // The form forgets which run to resume once it has placed the order.
    const draft = access && local && (await draftOfRun(access, local));
    if (draft?.resume) await saveImportedDraft(draft);
    await Router.push("/submit");
  };
  return (
    <>
      <h2>Nothing was ordered</h2>
      {error && <ErrorNotice error={errorOf(error)} />}
      <div>
        <Button onClick={() => void backToDraft()}>Back to the draft</Button>
      </div>
    </>
  );
}

function Progress({ run, price }: { run: RunOverview; price: string | undefined }) {
  const supervision = useSupervision();
  const watch = useRunViewStore(run);
  const view = useRunView(run, false);
  const { doing, error, phase = run.phase } = view;
  const step = phase === "waiting" && doing === undefined ? phase : "hiring";
  return (
    <>
      <ol className={styles.steps}>
        {Object.entries(ORDER_STEP_LABELS).map(([name, label]) => (
          <li key={name} aria-current={name === step ? "step" : undefined}>
            {label}
          </li>
        ))}
      </ol>
      <p role="status">{describeOrder(run, view)}</p>
      {error !== undefined && <ErrorNotice error={error} />}
      <div className="row spread">
        <p className="muted">
          {run.supervisor?.isController
            ? run.local?.control !== "controller"
              ? "Keep this page open until the controller has started."
              : "You may close this page."
            : "Keep a page of this site open until it runs. Reloading is safe."}
        </p>
        <div className="row">
          {isAbandonedOrder(run) && (
            <Button variant="primary" onClick={() => watch?.follow()}>
              Order it{price && ` for ${price}`}
            </Button>
          )}
          <Button busy={phase === "stopping"} onClick={() => supervision?.cancel(run)}>
            Cancel
          </Button>
        </div>
      </div>
    </>
  );
}
