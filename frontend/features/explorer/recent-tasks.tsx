import { describePeriod } from "@dekuper/client/internal/explorer";
import type { Token } from "@dekuper/protocol";
import Link from "next/link";
import { memo } from "react";
import type { Address } from "viem";
import { counted } from "../../ui/count.ts";
import { Card, Empty, Section } from "../../ui/page.tsx";
import { useActivity } from "./explorer-queries.ts";
import { FromLogs } from "./from-logs.tsx";
import { PaymentsChart } from "./payments-chart.tsx";
import { TaskTable } from "./task-table.tsx";

/** Shows the spending and the tasks of one node, or of the whole market. It does not rerender with each heartbeat. */
export const RecentTasks = memo(function RecentTasks({ node, token }: { node?: Address; token: Token }) {
  const activity = useActivity(node);
  const { value, coverage } = activity.data ?? {};
  const count = value?.taskIds.length ?? 0;
  const summary = coverage && count > 0 && `${counted(count, "task")} in ${describePeriod(coverage)}`;
  return (
    <Section title="Spending and tasks" aside={<span className="muted">{summary}</span>}>
      <FromLogs query={activity}>
        {({ taskIds, payments, paid }, period) =>
          taskIds.length === 0 ? (
            <Empty
              title={`No orders or payments in ${describePeriod(period)}`}
              action={<Link href="/submit">Start a run</Link>}
            >
              Each task appears here with its price. Its name, command and files stay private.
            </Empty>
          ) : (
            <>
              {paid > 0n && (
                <Card>
                  <PaymentsChart payments={payments} coverage={period} token={token} />
                </Card>
              )}
              <TaskTable ids={taskIds} token={token} />
            </>
          )
        }
      </FromLogs>
    </Section>
  );
});
