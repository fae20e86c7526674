import type { MarketNode } from "@dekuper/client/internal";
import type { Token } from "@dekuper/protocol";
import { MAX_SESSION_NODES } from "@dekuper/protocol/internal";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { usePages } from "../../ui/table.tsx";
import type { GpuModel } from "../gpus/models.ts";
import type { PresenceState } from "../peers/presence.ts";
import { EarningsSection } from "./earnings-section.tsx";
import { ConsoleError } from "./finding.tsx";
import { NodePanel } from "./node-panel.tsx";
import { OwnerSummary } from "./owner-summary.tsx";
import { useConsole } from "./use-console.ts";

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
  const active = nodes.filter(({ isRetired }) => !isRetired).slice(0, MAX_SESSION_NODES);
  const { access, opening } = useConsole(
    owner,
    active.map(({ address }) => address),
  );
  const open = active.filter(({ address }) => access?.nodes.includes(address));
  const { shown, pager } = usePages(nodes);
  const action = isOwner && open.length < active.length && (
    <Button variant="primary" busy={opening.isPending} onClick={() => opening.mutate()}>
      Open the console
    </Button>
  );
  return (
    <>
      {nodes.length === 0 && (
        <Notice>No node is registered for this address. A new node appears once it has gas.</Notice>
      )}
      <OwnerSummary {...props} action={action} />
      <ConsoleError error={opening.error} />
      {shown.map((node) => (
        <NodePanel
          key={node.address}
          {...props}
          node={node}
          access={open.includes(node) ? access : undefined}
        />
      ))}
      {pager}
      {access && open.length > 0 && <EarningsSection access={access} nodes={open} token={token} />}
    </>
  );
}
