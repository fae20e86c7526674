import type { MarketNode } from "@dekuper/client/internal/market";
import { describeRetirementLoss } from "@dekuper/client/internal/runs";
import type { OwnerStatus } from "@dekuper/protocol";
import { useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { useAction } from "../market/use-action.ts";
import { useWallet } from "../wallet/use-wallet.ts";
import { WalletRequests } from "../wallet/wallet-requests.tsx";
import { nameOf, OWNED_NODES_KEY } from "./use-owned-nodes.ts";

/** Retires a node on the chain, so it also works when the daemon is gone or its key is stolen. */
export function RetireButton(props: {
  node: MarketNode;
  status: OwnerStatus | undefined;
  leases: number | undefined;
}) {
  const { node, status, leases = 0 } = props;
  const loss = status && describeRetirementLoss(status);
  const wallet = useWallet();
  const queries = useQueryClient();
  const [isOpen, setOpen] = useState(false);
  const retiring = useAction(
    async () => (await wallet.market()).retire(node.address),
    () => queries.invalidateQueries({ queryKey: [OWNED_NODES_KEY] }),
  );
  return (
    <>
      <Button size="small" onClick={() => setOpen(true)}>
        Retire
      </Button>
      <Dialog open={isOpen} title={`Retire ${nameOf(node)}?`} onClose={() => setOpen(false)}>
        <div className="stack">
          <p>
            This removes <code>{shortHex(node.address)}</code> from the market, and cannot be undone. You keep
            its earnings.
          </p>
          {loss ? (
            <Notice tone="bad">{loss} Unless its key is stolen, drain it and wait.</Notice>
          ) : status ? (
            <Notice>It has no runs, unfetched results or volumes.</Notice>
          ) : (
            <Notice tone="warning">
              {leases > 0 && `It still has ${counted(leases, "lease")}. `}
              Afterwards, consumers cannot connect to fetch their results. Unless its key is stolen, drain it
              first.
            </Notice>
          )}
          <WalletRequests />
          {retiring.error !== null && <ErrorNotice error={retiring.error} />}
          <Button
            variant="danger"
            busy={retiring.isPending || retiring.isSuccess}
            onClick={() => retiring.mutate()}
          >
            {loss ? "Retire anyway" : "Retire permanently"}
          </Button>
        </div>
      </Dialog>
    </>
  );
}
