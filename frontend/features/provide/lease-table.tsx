import type { OwnerStatus } from "@dekuper/protocol";
import { formatMoney, type RunPhase, type Token } from "@dekuper/protocol";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { Time } from "../../ui/time.tsx";
import { ExplorerLink } from "../explorer/links.tsx";

type Lease = OwnerStatus["leases"][number];

const PHASE_LABELS: Readonly<Record<RunPhase, string>> = {
  waiting: "Ordered",
  starting: "Starting",
  running: "Running",
  ending: "Saving",
  over: "Idle",
  unknown: "Active",
};

/** Lists the leases that hold a node's machines, including machines that are kept after a run. */
export function LeaseTable({ leases, token }: { leases: readonly Lease[]; token: Token }) {
  const { shown, pager } = usePages(leases);
  const columns: Column<Lease>[] = [
    {
      title: "Lease",
      cell: ({ taskId, phase }) => (
        <>
          <ExplorerLink kind="task" id={taskId} />
          <small>{PHASE_LABELS[phase]}</small>
        </>
      ),
    },
    { title: "Uses", cell: ({ gpus, model }) => (gpus > 0 ? `${gpus} × ${model}` : model) },
    {
      title: "Consumer",
      isOptional: true,
      cell: ({ consumer }) => <ExplorerLink kind="account" id={consumer} />,
    },
    { title: "Since", isOptional: true, cell: ({ orderedAt }) => <Time at={orderedAt} /> },
    { title: "Per hour", isNumeric: true, cell: ({ ratePerHour }) => formatMoney(ratePerHour, token) },
  ];
  return (
    <Table
      label="Current leases"
      columns={columns}
      rows={shown}
      keyOf={({ taskId, index }) => `${taskId} ${index}`}
      footer={pager}
    />
  );
}
