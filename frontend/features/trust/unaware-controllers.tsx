import { skipToken } from "@tanstack/react-query";
import Link from "next/link";
import { Notice } from "../../ui/notice.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { storedTrustText } from "../storage/user-trust.ts";
import { useRuns } from "../supervisor/run-queries.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useUserTrust } from "./use-trust.ts";

/** Warns of managed runs that may still choose providers by an earlier policy. Listing the runs sends them the current one. */
export function UnawareControllers() {
  const account = useSupervision()?.dekuper.account;
  const { user } = useUserTrust();
  const isEdited = storedTrustText(useNetwork()) !== undefined;
  const hasManaged = useRuns().data?.some(({ isActive, supervisor }) => isActive && supervisor?.isController);
  const read =
    account && isEdited && hasManaged
      ? async ({ signal }: { signal: AbortSignal }) => {
          const active = (await account.list()).filter(({ isActive }) => isActive);
          return (await account.controllers.awaitTrust(active, signal)).map(
            ({ sweep, name }) => sweep ?? name,
          );
        }
      : skipToken;
  const { data: unaware } = usePolledQuery(["unaware controllers", user], read, 5_000, 30_000);
  if (read === skipToken) return null;
  if (unaware === undefined)
    return (
      <Notice tone="info">Keep this page open until your managed runs have confirmed your policy.</Notice>
    );
  return [...new Set(unaware)].map((name) => (
    <Notice key={name} tone="warning">
      <p>
        The controller of <Link href="/runs">{name}</Link> has not confirmed your policy. If this notice
        stays, stop that run and resume it.
      </p>
    </Notice>
  ));
}
