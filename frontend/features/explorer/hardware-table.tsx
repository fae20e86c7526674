import { advertisedGpuGb, formatMoney, markSimulated, type NodeOffer, type Token } from "@dekuper/protocol";
import { counted } from "../../ui/count.ts";
import { type Column, Table } from "../../ui/table.tsx";
import { MachinePrice } from "../gpus/machine-price.tsx";
import { formatMbOrGb } from "../gpus/models.ts";

type OfferedMachine = NodeOffer["machines"][number];

/** Lists the kinds of machines that a node offers, with their prices. */
export function HardwareTable({
  offer,
  token,
}: {
  offer: Pick<NodeOffer, "machines" | "rates">;
  token: Token;
}) {
  const columns: Column<OfferedMachine>[] = [
    { title: "Machine", cell: (machine) => <MachineSummary {...machine} /> },
    {
      title: "Each extra vCPU",
      isNumeric: true,
      isOptional: true,
      cell: () => formatMoney(offer.rates.vCpuHour, token),
    },
    { title: "Price", isNumeric: true, cell: (machine) => <MachinePrice {...{ machine, offer, token }} /> },
  ];
  return <Table label="Machines" columns={columns} rows={offer.machines} keyOf={(_, index) => `${index}`} />;
}

function MachineSummary(machine: OfferedMachine) {
  const { gpus, gpuModel, gpuMemoryMiB, capability, cuda } = machine;
  const details = [
    counted(machine.vCpus, "vCPU"),
    `${formatMbOrGb(machine.memoryMiB)} of memory`,
    `${formatMbOrGb(machine.storageMiB)} of disk`,
    capability && `compute capability ${capability.toFixed(1)}`,
    cuda && `CUDA ${cuda}`,
    machine.interconnect === "rdma" && "RDMA",
  ];
  return (
    <>
      <strong>{gpus === 0 ? "No GPU" : markSimulated(`${gpus} × ${gpuModel}`, machine)}</strong>{" "}
      {gpuMemoryMiB ? <span className="muted">{advertisedGpuGb(gpuMemoryMiB)}&nbsp;GB</span> : null}
      <small>
        {counted(machine.count, "machine")} with {details.filter(Boolean).join(", ")}
      </small>
    </>
  );
}
