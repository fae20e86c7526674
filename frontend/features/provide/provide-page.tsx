import { formatCost, markSimulated } from "@dekuper/protocol";
import { useRouter } from "next/router";
import { useState } from "react";
import { getAddress } from "viem";
import { addressProblem } from "../../ui/address-problem.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Facts } from "../../ui/facts.tsx";
import { TextField } from "../../ui/field.tsx";
import { Card, Cards, PageHeader, Skeleton } from "../../ui/page.tsx";
import { StatementSection } from "../account/statement-section.tsx";
import { gpuModelsOf } from "../gpus/models.ts";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import { usePresence } from "../peers/presence.ts";
import { useWallet } from "../wallet/use-wallet.ts";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import { WalletProvider } from "../wallet/wallets.tsx";
import { OwnNodes } from "./own-nodes.tsx";
import styles from "./provide.module.css";
import { StartNode } from "./start-node.tsx";
import { useConsoleAccess } from "./use-console.ts";
import { useOwnedNodes } from "./use-owned-nodes.ts";

/** The page for providers: how to start a node, the current prices, and the status of an owner's nodes. */
export function ProvidePage() {
  return (
    <WalletProvider>
      <PageHeader
        title="Provide"
        lead="Rent out a single machine or a Kubernetes cluster, at your own prices."
      />
      <ProvidePageContent />
    </WalletProvider>
  );
}

function ProvidePageContent() {
  const { query } = useRouter();
  const { address } = useWallet();
  const token = usePaymentToken();
  const peers = usePresence();
  const models = gpuModelsOf(useNodes().data ?? [], peers.presence).filter(({ model }) => model !== "");
  const [typed, setTyped] = useState<string>();
  const text = (typed ?? query.owner ?? address ?? "").toString().trim();
  const { owner, nodes, error } = useOwnedNodes(
    text !== "" && !addressProblem(text) ? getAddress(text) : undefined,
  );
  const owned =
    owner &&
    (nodes && token ? (
      <OwnNodes key={owner} isOwner={owner === address} {...{ owner, nodes, models, peers, token }} />
    ) : error ? (
      <ErrorNotice error={error} />
    ) : (
      <Skeleton height="8rem" />
    ));
  const isConsoleOpen = useConsoleAccess(owner) !== undefined;
  const start = !isConsoleOpen && <StartNode owner={owner} />;
  // Typing an address moves nothing.
  const isNewcomer = query.owner === undefined && (address === undefined || nodes?.length === 0);
  return (
    <div className="stack">
      {isConsoleOpen && <WalletConnection />}
      {/* Until a wallet is connected, the nodes follow the card that connects one. */}
      {address !== undefined && owned}
      {isNewcomer && start}
      <Cards>
        {!isConsoleOpen && (
          <Card className="stack">
            <h2>Find your nodes</h2>
            <TextField
              label="Owner's address"
              placeholder="0x…"
              hint="The address of one of its nodes works too."
              value={text}
              error={addressProblem(text)}
              onChange={({ target }) => setTyped(target.value)}
            />
            <WalletConnection />
          </Card>
        )}
        <Card className="stack">
          <h2>Today's prices</h2>
          <p className="muted">For one GPU with its default share of vCPUs.</p>
          {token && models.length > 0 ? (
            <Facts
              facts={models.map(({ model, memoryGb, isSimulated, from }) => [
                markSimulated(memoryGb ? `${model}, ${memoryGb} GB` : model, { isSimulated }),
                `from ${formatCost(from, token)} an hour`,
              ])}
            />
          ) : (
            <p className="muted">No GPUs are on offer.</p>
          )}
        </Card>
      </Cards>
      {address === undefined && owned}
      {!isNewcomer && start}
      {owner && nodes && nodes.length > 0 && (
        <div className={styles.block}>
          <StatementSection key={owner} title="Payments" account={owner} token={token} />
        </div>
      )}
    </div>
  );
}
