import Link from "next/link";
import { Notice } from "../../ui/notice.tsx";
import { useNetwork } from "../network/network-provider.tsx";
import { storedTrustText } from "../storage/user-trust.ts";
import { useRuns } from "../supervisor/run-queries.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";

/** Warns of managed runs that may still choose providers by an earlier policy. Listing the runs sends them the current one. */
export function UnawareControllers() {
  const controllers = useSupervision()?.dekuper.account.controllers;
  const { data: runs = [] } = useRuns();
  if (storedTrustText(useNetwork()) === undefined) return null;
  const unaware = runs.filter(
    ({ isActive, supervisor, controller }) =>
      isActive && supervisor?.isController && controller && !controllers?.hasCurrentTrust(controller.taskId),
  );
  return [...new Map(unaware.map((run) => [run.controller?.taskId, run])).values()].map((run) => (
    <Notice key={run.id} tone="warning">
      <p>
        The controller of <Link href="/runs">{run.sweep ?? run.name}</Link> has not confirmed your policy. If
        this notice stays, stop that run and resume it.
      </p>
    </Notice>
  ));
}
