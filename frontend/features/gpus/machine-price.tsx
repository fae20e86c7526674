import { listPriceOf } from "@dekuper/client/internal/offers";
import { formatCost, type NodeOffer, type PricedMachine, type Token } from "@dekuper/protocol";
import { counted } from "../../ui/count.ts";

/** A machine's hourly list price, and what it buys. */
export function MachinePrice({
  machine,
  offer,
  token,
}: {
  machine: PricedMachine;
  offer: Pick<NodeOffer, "machines" | "rates">;
  token: Token;
}) {
  if (machine.gpus > 0 && (machine.gpuHour ?? offer.rates.gpuHour) === 0n) return "Not for sale";
  const { ratePerHour, size } = listPriceOf(machine, offer);
  return (
    <>
      <strong>{formatCost(ratePerHour, token)}</strong> an hour
      <small>
        for {machine.gpus > 0 && "1 GPU with "}
        {counted(size.vCpus, "vCPU")}
      </small>
    </>
  );
}
