import type { MarketNode } from "@dekuper/client/internal/market";
import type { Token } from "@dekuper/protocol";
import { type ReactNode, useState } from "react";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Figures } from "../../ui/facts.tsx";
import { Card } from "../../ui/page.tsx";
import { Money } from "../account/balance-figures.tsx";
import { useFunds, useStatement } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import type { PresenceState } from "../peers/presence.ts";
import { useWallet } from "../wallet/use-wallet.ts";

/** An owner's public figures, with the button that withdraws the earnings. */
export function OwnerSummary(props: {
  owner: Address;
  nodes: readonly MarketNode[];
  peers: PresenceState;
  token: Token;
  action: ReactNode;
}) {
  const { owner, nodes, peers, token } = props;
  const wallet = useWallet();
  const isOwner = wallet.address === owner;
  const free = useFunds(owner).data?.free;
  const withdrawing = useAction(async (amount: bigint) => (await wallet.market()).withdraw(amount));
  if (nodes.length === 0 && !free && !withdrawing.isSuccess) return null;
  const active = nodes.filter(({ isRetired }) => !isRetired);
  const online = active.filter(({ address }) => peers.presence.has(address)).length;
  const isKnown = peers.hasListened || online === active.length;
  return (
    <Card className="stack">
      <Figures
        facts={[
          ["Earned today", <EarnedToday key="today" owner={owner} token={token} />],
          ["Owner's balance", <Money key="free" amount={free} token={token} />],
          ["Nodes online", isKnown ? `${online} of ${active.length}` : "Unknown"],
        ]}
      />
      <div className="row">
        {props.action}
        <Button
          disabled={!isOwner || !free}
          busy={withdrawing.isPending}
          onClick={() => withdrawing.mutate(free ?? 0n)}
        >
          Withdraw
        </Button>
        <span className="muted" role="status">
          {!isOwner
            ? "Connect the owner's wallet to withdraw, and to manage these nodes."
            : withdrawing.isSuccess
              ? "Withdrawn."
              : props.action && "Sign once to see health, leases and daily earnings. It costs nothing."}
        </span>
      </div>
      {withdrawing.error !== null && <ErrorNotice error={withdrawing.error} />}
    </Card>
  );
}

/** Sums today's earnings from the chain's logs. If that would take many RPC requests, it waits for a click first. */
function EarnedToday({ owner, token }: { owner: Address; token: Token }) {
  const midnight = new Date().setUTCHours(0, 0, 0, 0) / 1000;
  const [percent, setPercent] = useState<number>();
  const from = percent === undefined ? undefined : midnight;
  const { data, error } = useStatement(owner, from, (done, total) =>
    setPercent(Math.floor((100 * done) / total)),
  );
  if (error !== null) return <small>Not available from this RPC</small>;
  if (data === null)
    return (
      <Button size="small" onClick={() => setPercent(0)}>
        Calculate
      </Button>
    );
  if (data === undefined && percent !== undefined) return <small>{percent} % read</small>;
  const earned = data?.lines.filter(({ kind, time }) => kind === "earned" && time >= midnight);
  return <Money amount={earned?.reduce((sum, { change }) => sum + change, 0n)} token={token} />;
}
