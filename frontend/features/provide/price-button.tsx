import type { MarketNode } from "@dekuper/client/internal/market";
import type { OwnerConsole } from "@dekuper/client/internal/peers";
import type { NodePrices, OwnerStatus } from "@dekuper/protocol";
import { formatCost, formatMoney, isGpuWanted, type Token } from "@dekuper/protocol";
import { type FormEvent, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { TextField } from "../../ui/field.tsx";
import { describeInvalidAmount } from "../account/amount.ts";
import type { GpuModel } from "../gpus/models.ts";
import { ConsoleError } from "./finding.tsx";
import { parsePriceDraft, priceDraftOf } from "./prices.ts";
import { useOwnerCommand } from "./use-console.ts";
import { nameOf } from "./use-owned-nodes.ts";

interface PriceProps {
  readonly access: OwnerConsole;
  readonly node: MarketNode;
  readonly status: OwnerStatus;
  /** The market's GPUs, for comparison. */
  readonly models: readonly GpuModel[];
  readonly token: Token;
}

export function PriceButton(props: PriceProps) {
  const [isOpen, setOpen] = useState(false);
  const close = (): void => setOpen(false);
  return (
    <>
      <Button size="small" onClick={() => setOpen(true)}>
        Change prices
      </Button>
      <Dialog open={isOpen} title={`Prices of ${nameOf(props.node)}`} onClose={close}>
        <PriceForm {...props} onDone={close} />
      </Dialog>
    </>
  );
}

function PriceForm({ access, node, status, models, token, onDone }: PriceProps & { onDone: () => void }) {
  const [draft, setDraft] = useState(() => priceDraftOf(status, token));
  const [showsErrors, setShowsErrors] = useState(false);
  const sending = useOwnerCommand(access, node.address, onDone);
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    const rates = parsePriceDraft(draft, token);
    if (rates === undefined) setShowsErrors(true);
    else sending.mutate({ action: "set-prices", rates });
  };
  const fieldOf = (value: string, isOptional = false) => {
    const isUnset = isOptional && value.trim() === "";
    const error = showsErrors && !isUnset ? describeInvalidAmount(value, token) : undefined;
    return { value, error, inputMode: "decimal", suffix: `${token.symbol} an hour` } as const;
  };
  const compare = (name: string): string | undefined => {
    const [cheapest] = models
      .filter(({ model, memoryGb }) => isGpuWanted(name, { gpuModel: model, gpuMemoryMiB: memoryGb * 1024 }))
      .sort((one, other) => Number(one.from - other.from));
    return cheapest && `Listed from ${formatCost(cheapest.from, token)} on this market, including vCPUs`;
  };
  return (
    <form className="stack" onSubmit={submit}>
      <TextField
        label="Any GPU"
        {...fieldOf(draft.gpuHour)}
        onChange={({ target }) => setDraft({ ...draft, gpuHour: target.value })}
      />
      {Object.entries(draft.gpus).map(([model, text]) => (
        <TextField
          key={model}
          label={model}
          placeholder="Same as any GPU"
          hint={compare(model)}
          {...fieldOf(text, true)}
          onChange={({ target }) => setDraft({ ...draft, gpus: { ...draft.gpus, [model]: target.value } })}
        />
      ))}
      <TextField
        label="vCPU"
        {...fieldOf(draft.vCpuHour)}
        onChange={({ target }) => setDraft({ ...draft, vCpuHour: target.value })}
      />
      <p className="muted">
        Consumers see the sum for one GPU and its vCPUs. Current leases keep their price, and a GPU priced at
        0 is not for sale. These prices outlast restarts and upgrades, until you change <code>rates</code> in
        Helm or node.yaml.
      </p>
      <ConsoleError error={sending.error} />
      <Button type="submit" variant="primary" busy={sending.isPending}>
        Sign and apply
      </Button>
      {status.configuredRates && (
        <>
          <Button disabled={sending.isPending} onClick={() => sending.mutate({ action: "reset-prices" })}>
            Use the configured prices
          </Button>
          <p className="muted">Configured: {describePrices(status.configuredRates, token)}.</p>
        </>
      )}
    </form>
  );
}

function describePrices({ gpuHour, vCpuHour, gpus }: NodePrices, token: Token): string {
  return Object.entries({ "any GPU": gpuHour, ...gpus, vCPU: vCpuHour })
    .map(([name, price]) => `${name} ${formatMoney(price, token)}`)
    .join(", ");
}
