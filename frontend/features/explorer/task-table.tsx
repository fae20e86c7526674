import {
  describeTaskState,
  type PublicTask,
  type TaskStateLabel,
  taskCostOf,
} from "@dekuper/client/internal/explorer";
import { formatMoney, type Token } from "@dekuper/protocol";
import type { Hex } from "viem";
import { Badge } from "../../ui/badge.tsx";
import type { Tone } from "../../ui/notice.tsx";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { Time } from "../../ui/time.tsx";
import { usePublicTasks } from "./explorer-queries.ts";
import { ExplorerLink } from "./links.tsx";
import { ReadStatus } from "./page-frame.tsx";

const STATE_TONES: Readonly<Record<TaskStateLabel, Tone>> = {
  Running: "info",
  "Awaiting result": "neutral",
  "Result recorded": "good",
  "No result": "warning",
};

export function TaskBadge({ task }: { task: PublicTask }) {
  const state = describeTaskState(task);
  return (
    <Badge tone={STATE_TONES[state]} pulse={state === "Running"}>
      {state}
    </Badge>
  );
}

/** Lists tasks, and reads the state of only those on the current page. */
export function TaskTable({ ids, token }: { ids: readonly Hex[]; token: Token }) {
  const { shown, pager } = usePages(ids);
  const tasks = usePublicTasks(shown);
  const columns: Column<PublicTask>[] = [
    { title: "Task", cell: ({ taskId }) => <ExplorerLink kind="task" id={taskId} /> },
    { title: "State", cell: (task) => <TaskBadge task={task} /> },
    { title: "Provider", isOptional: true, cell: (task) => <Providers {...task} /> },
    {
      title: "Payer",
      isOptional: true,
      cell: ({ consumer }) => <ExplorerLink kind="account" id={consumer} />,
    },
    {
      title: "Ordered",
      isOptional: true,
      cell: ({ orderedAt }) => <Time at={orderedAt} />,
    },
    { title: "Cost", isNumeric: true, cell: (task) => formatMoney(taskCostOf(task), token) },
  ];
  return (
    <>
      <ReadStatus queries={[tasks]} isLoading={tasks.isPending} />
      {tasks.data && (
        <Table
          label="Tasks"
          columns={columns}
          rows={tasks.data}
          keyOf={({ taskId }) => taskId}
          footer={pager}
        />
      )}
    </>
  );
}

function Providers({ leases: [first, ...others], providers }: PublicTask) {
  return (
    <>
      {first && <ExplorerLink kind="node" id={first.node} name={providers[0]} />}
      {others.length > 0 && <span className="muted"> and {others.length} more</span>}
    </>
  );
}
