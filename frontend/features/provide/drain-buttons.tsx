import type { MarketNode } from "@dekuper/client/internal/market";
import type { OwnerConsole } from "@dekuper/client/internal/peers";
import type { OwnerStatus } from "@dekuper/protocol";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { SelectField } from "../../ui/field.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { ConsoleError } from "./finding.tsx";
import { useOwnerCommand } from "./use-console.ts";
import { nameOf } from "./use-owned-nodes.ts";

interface DrainProps {
  readonly access: OwnerConsole;
  readonly node: MarketNode;
  readonly status: OwnerStatus;
}

/** The deadlines to choose from, in seconds from now. */
const DEADLINES = {
  "in 24 hours": 86_400,
  "in 8 hours": 28_800,
  "in 2 hours": 7_200,
  "in 30 minutes": 1_800,
  now: 0,
};

/** The choice that keeps the deadline of a drain that has one. */
const CURRENT_DEADLINE = "current";

/** Starts a drain, changes its deadline, or ends it. */
export function DrainButtons(props: DrainProps) {
  const { access, node, status } = props;
  const [isOpen, setOpen] = useState(false);
  const close = (): void => setOpen(false);
  const resuming = useOwnerCommand(access, node.address);
  return (
    <>
      {(!status.drain || status.leases.length > 0) && (
        <Button size="small" onClick={() => setOpen(true)}>
          {status.drain ? "Set deadline" : "Drain"}
        </Button>
      )}
      {status.drain && (
        <Button
          size="small"
          variant="primary"
          busy={resuming.isPending}
          onClick={() => resuming.mutate({ action: "resume" })}
        >
          Resume
        </Button>
      )}
      <Dialog open={isOpen} title={`Drain ${nameOf(node)}?`} onClose={close}>
        <DrainForm {...props} onDone={close} />
      </Dialog>
      <Dialog open={resuming.isError} title="Could not resume" onClose={resuming.reset}>
        <ConsoleError error={resuming.error} />
      </Dialog>
    </>
  );
}

function DrainForm({ access, node, status, onDone }: DrainProps & { onDone: () => void }) {
  const current = status.drain?.by;
  const [choice, setChoice] = useState(current === undefined ? "" : CURRENT_DEADLINE);
  const draining = useOwnerCommand(access, node.address, onDone);
  const deadline = (): number | undefined => {
    if (choice === CURRENT_DEADLINE) return current;
    return choice === "" ? undefined : Math.floor(Date.now() / 1000) + Number(choice);
  };
  const drain = (): void => draining.mutate({ action: "drain", by: deadline() });
  return (
    <div className="stack">
      <p>The node takes no orders and no extensions until you resume it.</p>
      <SelectField
        label="Running leases"
        hint={
          choice === ""
            ? undefined
            : "Consumers get notice, and their runs move elsewhere. Saving can take longer than the deadline."
        }
        value={choice}
        onChange={({ target }) => setChoice(target.value)}
      >
        {current !== undefined && (
          <option value={CURRENT_DEADLINE}>{`Save and end on ${formatTime(current)}`}</option>
        )}
        <option value="">Run to their end</option>
        {Object.entries(DEADLINES).map(([when, value]) => (
          <option key={when} value={value}>{`Save and end ${when}`}</option>
        ))}
      </SelectField>
      <ConsoleError error={draining.error} />
      <Button variant="primary" busy={draining.isPending} onClick={drain}>
        Sign and drain
      </Button>
    </div>
  );
}
