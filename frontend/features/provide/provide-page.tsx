import { formatCost } from "@dekuper/protocol";
import { markSimulated } from "@dekuper/protocol/internal";
import { useRouter } from "next/router";
import { useState } from "react";
import { getAddress } from "viem";
import { addressProblem } from "../../ui/address-problem.ts";
import { Snippet } from "../../ui/copy.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Facts } from "../../ui/facts.tsx";
import { TextField } from "../../ui/field.tsx";
import { Card, Cards, PageHeader, Skeleton } from "../../ui/page.tsx";
import { StatementSection } from "../account/statement-section.tsx";
import { gpuModelsOf } from "../gpus/models.ts";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { usePresence } from "../peers/presence.ts";
import { useWallet } from "../wallet/use-wallet.ts";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import { WalletProvider } from "../wallet/wallets.tsx";
import { OwnNodes } from "./own-nodes.tsx";
import styles from "./provide.module.css";
import { useOwnedNodes } from "./use-owned-nodes.ts";

/** The page for providers: how to start a node, the current prices, and the status of an owner's nodes. */
export function ProvidePage() {
  return (
    <WalletProvider>
      <PageHeader title="Provide" lead="Rent out the GPUs of your Kubernetes cluster, at your own prices." />
      <ProvidePageContent />
    </WalletProvider>
  );
}

function ProvidePageContent() {
  const { query } = useRouter();
  const { address } = useWallet();
  const token = usePaymentToken();
  const { chart, light, lab } = useNetwork();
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
  const install = [
    `helm upgrade --install dekuper ${chart ?? "CHART"} -n dekuper-system --create-namespace --wait`,
    "--reset-then-reuse-values --set-file network=network.json",
    `--set owner=${owner ?? "YOUR_WALLET"},rates.gpuHour=2.00,rates.vCpuHour=0.05`,
  ].join(" \\\n  ");
  return (
    <div className="stack">
      {/* Until a wallet is connected, the card that connects one comes first. */}
      {address !== undefined && owned}
      <Cards>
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
        <Card className="stack">
          <h2>Today's prices</h2>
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
      {light ? (
        <p className="muted">No other node can join a light local market.</p>
      ) : lab ? (
        <Card className="stack">
          <h2>Add a workstation</h2>
          <p>Ask your lab's founder for an invitation, and run this on the workstation.</p>
          <Snippet text="sudo dekuper node join INVITATION" />
        </Card>
      ) : (
        <Card className="stack">
          <h2>Start a node</h2>
          <p>
            Install the chart with this market's{" "}
            <a href="/network.json" download>
              network.json
            </a>
            . You need no open port.
          </p>
          {chart === undefined && (
            <p>
              This market names no published chart. Ask its founder for the <code>CHART</code>, or build one
              with <code>npm run images</code> in Dekuper's repository.
            </p>
          )}
          <Snippet text={install} />
          <p>Send gas to the address that this shows. The node then tests your cluster, and sells.</p>
          <Snippet text="kubectl exec -n dekuper-system deploy/dekuper -- dekuper node status" />
        </Card>
      )}
      {owner && nodes && nodes.length > 0 && (
        <div className={styles.block}>
          <StatementSection key={owner} title="Payments" account={owner} token={token} />
        </div>
      )}
    </div>
  );
}
