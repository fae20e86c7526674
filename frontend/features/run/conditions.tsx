import type { RunOverview } from "@dekuper/client";
import {
  describeCondition,
  describeConditionAge,
  exposureWarningsOf,
  rotationWarningsOf,
  withCurrentTrust,
} from "@dekuper/client/internal";
import { skipToken } from "@tanstack/react-query";
import { LinkButton } from "../../ui/button.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useAccess, useSupervision } from "../supervisor/supervision-provider.tsx";
import { useUserTrust } from "../trust/use-trust.ts";

type Conditions = RunOverview["conditions"];

/** Adds the providers that have lost trust to a run's recorded conditions. A kept machine has no supervisor to record them. */
function useConditions(run: RunOverview): Conditions {
  const account = useSupervision()?.dekuper.account;
  const isWatched = useAccess(run) !== undefined && run.isActive;
  const read =
    account && isWatched
      ? async () => (await withCurrentTrust(account, { ...run, conditions: [] })).conditions
      : skipToken;
  const key = ["lost trust", run.id, isWatched, run.leases.map(({ node }) => node), useUserTrust().user];
  const { data: current = [] } = usePolledQuery(key, read, 5_000, 60_000);
  return [
    ...new Map([...run.conditions, ...current].map((one) => [`${one.type} ${one.lease}`, one])).values(),
  ];
}

/** Names the secrets to rotate because of providers that the run has left. */
function useRotationWarnings(run: RunOverview): string[] {
  const account = useSupervision()?.dekuper.account;
  const read = account ? () => rotationWarningsOf(account, run) : skipToken;
  const key = [
    "secrets to rotate",
    run.id,
    run.isActive,
    run.leases.map(({ node }) => node),
    useUserTrust().user,
  ];
  return usePolledQuery(key, read, 60_000, 60_000).data ?? [];
}

/** Shows what is failing in a run, and which untrusted nodes have its secrets. */
export function RunConditions({ run, now }: { run: RunOverview; now: number }) {
  return (
    <>
      {useConditions(run).map((condition) => (
        <Notice key={`${condition.type} ${condition.lease}`} tone="bad">
          <ConditionText run={run} condition={condition} now={now} />
        </Notice>
      ))}
      {[...exposureWarningsOf(run.record), ...useRotationWarnings(run)].map((warning) => (
        <Notice key={warning} tone="warning">
          {warning}
        </Notice>
      ))}
    </>
  );
}

function ConditionText(props: { run: RunOverview; condition: Conditions[number]; now: number }) {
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
                : "You still pay it until you move or stop the run.")}
          </p>
          <LinkButton size="small" href={`/nodes/${trust.node}`}>
            See the node
          </LinkButton>
        </div>
      </>
    );
  const isHeldBack = ["NODE_UNTRUSTED", "ENDORSEMENTS_UNREADABLE"].includes(condition.code);
  return (
    <div className="row spread">
      <p>
        <strong>{describeConditionAge(condition, now)}.</strong>{" "}
        <InlineCode text={isHeldBack ? message : describeCondition(condition)} />
      </p>
      {isHeldBack && (
        <LinkButton size="small" href="/trust">
          Review whom you trust
        </LinkButton>
      )}
    </div>
  );
}
