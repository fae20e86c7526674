import type { RunOverview } from "@dekuper/client";
import { describeConditionAge } from "@dekuper/client/internal/runs";
import { skipToken } from "@tanstack/react-query";
import { useState } from "react";
import { Button, LinkButton } from "../../ui/button.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { SignInDialog } from "../account/sign-in-dialog.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useAccess, useSupervision } from "../supervisor/supervision-provider.tsx";
import { useUserTrust } from "../trust/use-trust.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import { actionFor, adviceFor } from "./advice.ts";
import { StopButton } from "./stop-button.tsx";

type Conditions = RunOverview["conditions"];

interface ConditionProps extends Omit<RunSectionProps, "spec"> {
  readonly condition: Conditions[number];
  readonly now: number;
  readonly onMove: () => void;
}

/** Adds the providers that have lost trust to a run's recorded conditions. A kept machine has no supervisor to record them. */
export function useConditions(run: RunOverview): Conditions {
  const dekuper = useSupervision()?.dekuper;
  const isWatched = useAccess(run) !== undefined && run.isActive;
  const read =
    dekuper && isWatched
      ? async () => (await dekuper.read({ ...run, conditions: [] }).withCurrentTrust()).conditions
      : skipToken;
  const key = ["lost trust", run.id, isWatched, run.leases.map(({ node }) => node), useUserTrust().user];
  const { data: current = [] } = usePolledQuery(key, read, 5_000, 60_000);
  return [
    ...new Map([...run.conditions, ...current].map((one) => [`${one.type} ${one.lease}`, one])).values(),
  ];
}

/** Names the secrets to rotate because of providers that the run has left. */
export function useRotationWarnings(run: RunOverview): string[] {
  const dekuper = useSupervision()?.dekuper;
  const read = dekuper ? () => dekuper.read(run).rotationWarnings() : skipToken;
  const key = [
    "secrets to rotate",
    run.id,
    run.isActive,
    run.leases.map(({ node }) => node),
    useUserTrust().user,
  ];
  return usePolledQuery(key, read, 60_000, 60_000).data ?? [];
}

/** Shows what is failing in a run, and what to do about it. */
export function ConditionNotice(props: ConditionProps) {
  return (
    <Notice tone="bad">
      <ConditionText {...props} />
    </Notice>
  );
}

function ConditionText(props: ConditionProps) {
  const { run, condition, now } = props;
  const { trust, message } = condition;
  if (trust !== undefined)
    return (
      <>
        <p role="alert">{message}</p>
        <div className="row spread">
          <p>
            {run.isActive &&
              (trust.node === run.controller?.node
                ? "It holds the run's budget until you stop the run."
                : "Billing continues until you move or stop the run.")}
          </p>
          <div className="row">
            {trust.node !== run.controller?.node && <RemedyButton {...props} />}
            <LinkButton size="small" href={`/nodes/${trust.node}`}>
              See the node
            </LinkButton>
          </div>
        </div>
      </>
    );
  const advice = adviceFor(condition);
  return (
    <div className="row spread">
      <p>
        <strong>{describeConditionAge(condition, now)}.</strong> <InlineCode text={`${message} ${advice}`} />
      </p>
      <RemedyButton {...props} />
    </div>
  );
}

function RemedyButton({ run, view, condition, onMove }: ConditionProps) {
  const [isAdding, setAdding] = useState(false);
  const action = actionFor(condition);
  switch (action) {
    case "trust":
      return (
        <LinkButton size="small" href="/trust">
          Review whom you trust
        </LinkButton>
      );
    case "move":
      return (
        run.phase === "running" &&
        run.local?.launched && (
          <Button size="small" onClick={onMove}>
            Change provider
          </Button>
        )
      );
    case "stop":
      return run.isActive && <StopButton run={run} view={view} size="small" label="Stop the run" />;
    case "files":
      return (
        <LinkButton size="small" href={`/runs/${run.id}?tab=files`} shallow>
          Open the files
        </LinkButton>
      );
    case "gas":
    case "money":
      // A controller pays from its own account, which the advice names.
      return (
        !run.supervisor?.isController && (
          <>
            <Button size="small" onClick={() => setAdding(true)}>
              Add {action}
            </Button>
            <SignInDialog open={isAdding} isGasOnly={action === "gas"} onClose={() => setAdding(false)} />
          </>
        )
      );
    default:
      return null;
  }
}
