import {
  billsOf,
  describeMissingSteps,
  type PublicTask,
  taskCostOf,
  timelineOf,
} from "@dekuper/client/internal/explorer";
import { formatMoney, formatSeconds, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { useRouter } from "next/router";
import { type Hex, isHash } from "viem";
import { HexText } from "../../ui/address.tsx";
import { type Fact, Facts, Figures } from "../../ui/facts.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { useKey } from "../key/key-provider.tsx";
import { usePaymentToken } from "../market/market-queries.ts";
import { VerifyFiles } from "../verify/verify-files.tsx";
import { BillCard } from "./bill-card.tsx";
import styles from "./explorer.module.css";
import { useMarketFee, usePublicTasks, useTimeline } from "./explorer-queries.ts";
import { HistoryLimit, Loading } from "./from-logs.tsx";
import { ExplorerLink } from "./links.tsx";
import { ExplorerHeader, NoSuchSubject, ReadStatus } from "./page-frame.tsx";
import { TaskBadge } from "./task-table.tsx";
import { Timeline } from "./timeline.tsx";

/** The public page of the task whose id is in the URL. It shows the same to the payer as to anybody else. */
export function TaskPage() {
  const { id } = useRouter().query;
  if (typeof id !== "string") return null;
  if (isHash(id) && id.length === 66) return <TaskView key={id} id={id.toLowerCase() as Hex} />;
  return <NoSuchSubject title="Task">A task's id is 0x followed by 64 hexadecimal digits.</NoSuchSubject>;
}

function TaskView({ id }: { id: Hex }) {
  const tasks = usePublicTasks([id]);
  const fee = useMarketFee();
  const token = usePaymentToken();
  const { key } = useKey();
  if (tasks.data?.length === 0)
    return <NoSuchSubject title="Task">Nobody has ordered {shortHex(id)} in this market.</NoSuchSubject>;
  const task = tasks.data?.[0];
  return (
    <>
      <ExplorerHeader title={`Task ${shortHex(id)}`} status={task && <TaskBadge task={task} />}>
        {task && (
          <>
            Ordered by <ExplorerLink kind="account" id={task.consumer} />.{" "}
          </>
        )}
        Its name, command and files are private.{" "}
        {task && task.consumer === key?.account.address && <Link href={`/runs/${id}`}>Open your run</Link>}
      </ExplorerHeader>
      <ReadStatus queries={[tasks, fee]} isLoading={!task || !fee.data || !token} />
      {task && fee.data && token && <TaskDetails task={task} feeBps={fee.data.feeBps} token={token} />}
    </>
  );
}

function TaskDetails({ task, feeBps, token }: { task: PublicTask; feeBps: number; token: Token }) {
  const timeline = useTimeline(task);
  const bills = billsOf(task, feeBps, timeline.isOutdated ? undefined : timeline.data);
  const extended = Math.max(...task.leases.map(({ extendedSeconds = 0 }) => extendedSeconds));
  return (
    <>
      <Card className={styles.summary}>
        <Figures
          long
          facts={[
            [task.state === "running" ? "Cost so far" : "Cost", formatMoney(taskCostOf(task), token)],
            ["Billed time", formatSeconds(Math.max(...bills.map(({ seconds }) => seconds)))],
            ["Hourly rate", formatMoney(task.ratePerHour, token)],
            ["Maximum billed time", formatSeconds(task.order.duration + extended)],
          ]}
        />
      </Card>
      <div className={styles.columns}>
        <div>
          <Section title="Timeline">
            <Card>
              <Timeline task={task} steps={timeline.data?.value ?? timelineOf(task)} token={token} />
            </Card>
            {!timeline.data && !timeline.error && <Loading height="1.5rem" />}
            <HistoryLimit query={timeline} describe={describeMissingSteps} />
          </Section>
          <Section title="Verify the result">
            <VerifyFiles taskId={task.taskId} />
          </Section>
        </div>
        <div>
          <Section title="Bill">
            {bills.map((bill) => (
              <BillCard
                key={bill.lease}
                bill={bill}
                token={token}
                provider={<ExplorerLink kind="node" id={bill.node} name={task.providers[bill.lease]} />}
              />
            ))}
            <p className="muted">Billing is by the second, with a one-minute minimum. Gas is extra.</p>
          </Section>
          <Digests {...task} />
        </div>
      </div>
    </>
  );
}

function Digests({ taskId, order, leases }: PublicTask) {
  const digest = (label: string, value: Hex | undefined): Fact[] =>
    value === undefined ? [] : [[label, <HexText key={label} value={value} label={label} />]];
  const ofLeases = leases.flatMap(({ index, checkpoint, result }) => {
    const suffix = leases.length > 1 ? ` of provider ${index + 1}` : "";
    return [...digest(`Last checkpoint${suffix}`, checkpoint), ...digest(`Signed result${suffix}`, result)];
  });
  return (
    <Section title="Digests on chain">
      <Card>
        <Facts
          facts={[...digest("Task id", taskId), ...digest("Task definition", order.specDigest), ...ofLeases]}
        />
      </Card>
    </Section>
  );
}
