import type { MarketNode } from "@dekuper/client/internal/market";
import type { Token } from "@dekuper/protocol";
import { MAX_SESSION_NODES } from "@dekuper/protocol";
import { useReducer } from "react";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { usePages } from "../../ui/table.tsx";
import type { GpuModel } from "../gpus/models.ts";
import type { PresenceState } from "../peers/presence.ts";
import { ConfirmNodesCard } from "./confirm-nodes-card.tsx";
import { isConfirmed } from "./confirmed-nodes.ts";
import { EarningsSection } from "./earnings-section.tsx";
import { ConsoleError } from "./finding.tsx";
import { NodePanel } from "./node-panel.tsx";
import { OwnerSummary } from "./owner-summary.tsx";
import { useConsole, useIsContractWallet } from "./use-console.ts";

/** Shows an owner's nodes as the chain knows them and, once the owner has signed, as their daemons report them. */
export function OwnNodes(props: {
  owner: Address;
  isOwner: boolean;
  nodes: readonly MarketNode[];
  models: readonly GpuModel[];
  peers: PresenceState;
  token: Token;
}) {
  const { owner, isOwner, nodes, token } = props;
  const [, rerender] = useReducer((count: number) => count + 1, 0);
  const confirmed = nodes.filter(({ address }) => isConfirmed(owner, address));
  const others = nodes.filter((node) => !confirmed.includes(node));
  const unconfirmed = others.filter(({ isRetired }) => !isRetired).map(({ address }) => address);
  const active = confirmed.filter(({ isRetired }) => !isRetired).slice(0, MAX_SESSION_NODES);
  const isContractWallet = useIsContractWallet(owner);
  const { access, opening } = useConsole(
    owner,
    active.map(({ address }) => address),
  );
  const open = active.filter(({ address }) => access?.nodes.includes(address));
  const { shown, pager } = usePages([...confirmed, ...others]);
  const action = isOwner && open.length < active.length && (
    <>
      <Button
        variant="primary"
        busy={opening.isPending}
        onClick={() => opening.mutate({ isMultisig: false })}
      >
        Open the console
      </Button>
      {isContractWallet && (
        <Button disabled={opening.isPending} onClick={() => opening.mutate({ isMultisig: true })}>
          Open for 3 days (multisig)
        </Button>
      )}
    </>
  );
  return (
    <>
      {nodes.length === 0 && (
        <Notice>No node is registered for this address. A new node appears once it has gas.</Notice>
      )}
      <OwnerSummary {...props} action={action} />
      <ConsoleError error={opening.error} />
      {unconfirmed.length > 0 && (
        <ConfirmNodesCard owner={owner} unconfirmed={unconfirmed} onConfirmed={rerender} />
      )}
      {shown.map((node) => (
        <NodePanel
          key={node.address}
          {...props}
          node={node}
          isConfirmed={confirmed.includes(node)}
          access={open.includes(node) ? access : undefined}
        />
      ))}
      {pager}
      {access && open.length > 0 && <EarningsSection access={access} nodes={open} token={token} />}
    </>
  );
}
