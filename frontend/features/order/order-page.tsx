import { DekuperError, formatCost } from "@dekuper/protocol";
import Link from "next/link";
import Router from "next/router";
import { useEffect } from "react";
import { Button, LinkButton } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Card, Empty, PageHeader, Skeleton } from "../../ui/page.tsx";
import { Title } from "../../ui/title.tsx";
import { useNow } from "../../ui/use-now.ts";
import { useToken } from "../market/market-queries.ts";
import styles from "./order.module.css";
import { cancelOrder, changeOrder, isLeft, type Order } from "./orders.ts";
import { useOrders } from "./use-orders.ts";

const STEPS = ["Preparing", "Ordering", "Running"] as const;

/** A run's page until the chain has the run. */
export function OrderPage({ id }: { id: string }) {
  const orders = useOrders();
  const token = useToken();
  const order = orders?.find((one) => one.id === id);
  const ordered = order?.state === "ordered" ? order.taskId : undefined;
  useEffect(() => void (ordered && Router.replace(`/runs/${ordered}`)), [ordered]);
  if (orders === undefined) return <Skeleton height="12rem" />;
  if (order === undefined)
    return (
      <Empty title="This browser has no such order" action={<Link href="/runs">My runs</Link>}>
        If it has become a run, it is in your list.
      </Empty>
    );
  return (
    <>
      <Title text={order.name} />
      <PageHeader
        title={order.name}
        lead={token && `At most ${formatCost(order.ratePerHour, token)} an hour`}
      />
      <Card className="stack">
        {order.state === "failed" || order.state === "cancelled" ? (
          <NotOrdered {...order} />
        ) : (
          <Progress {...order} />
        )}
      </Card>
    </>
  );
}

function NotOrdered({ error }: Order) {
  return (
    <>
      <h2>Nothing was ordered</h2>
      {error && <ErrorNotice error={new DekuperError(error.code, error.message, error)} />}
      <div>
        <LinkButton href="/submit">Back to the draft</LinkButton>
      </div>
    </>
  );
}

function Progress(order: Order) {
  useNow();
  const { id, taskId, doing = "Looking for a machine." } = order;
  const step = taskId === undefined ? "Preparing" : "Ordering";
  const isPaused = taskId === undefined && isLeft(order);
  return (
    <>
      <ol className={styles.steps}>
        {STEPS.map((name) => (
          <li key={name} aria-current={name === step ? "step" : undefined}>
            {name}
          </li>
        ))}
      </ol>
      <p role="status">
        {isPaused
          ? "This order was left unfinished. Nothing is paid."
          : `${doing} ${taskId ? "Waiting for the chain. After a reload, that can take two minutes." : "This is free."}`}
      </p>
      <div className="row spread">
        <p className="muted">Keep a page of this site open until it runs. A reload does no harm.</p>
        <div className="row">
          {isPaused && (
            <Button variant="primary" onClick={() => void changeOrder(id, {})}>
              Go on
            </Button>
          )}
          <Button disabled={taskId !== undefined} onClick={() => void cancelOrder(id)}>
            Cancel
          </Button>
        </div>
      </div>
    </>
  );
}
