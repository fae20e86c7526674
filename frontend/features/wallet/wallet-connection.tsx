import type { MarketWallet } from "@dekuper/client/internal/market";
import { type Connector, useConnectors } from "wagmi";
import { HexText } from "../../ui/address.tsx";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useAction } from "../market/use-action.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { BURNER_ID } from "./burner-connector.ts";
import { useWallet } from "./use-wallet.ts";
import styles from "./wallet.module.css";
import { WalletRequests } from "./wallet-requests.tsx";

const walletNameOf = ({ id, name }: Connector): string => (id === "injected" ? "Browser wallet" : name);

/** Shows the connected wallet with its open requests, or a button for each wallet that can be connected. */
export function WalletConnection(props: {
  /** Introductory text, shown above the wallet buttons if there are any. */
  lead?: string;
  /** Called with the wallet that the user chooses. If set, the buttons are shown even while a wallet is connected. */
  onWallet?: (wallet: MarketWallet) => Promise<void>;
}) {
  const { lead, onWallet } = props;
  const { light } = useNetwork();
  const wallet = useWallet();
  const usable = useUsableConnectors();
  const choosing = useAction(async (connector: Connector) => {
    const chosen = await wallet.open(connector);
    await onWallet?.(chosen);
  });
  const leaving = useAction(wallet.disconnect);
  const offered = onWallet !== undefined || wallet.address === undefined ? usable : [];
  const error = choosing.error ?? leaving.error;
  return (
    <div className={styles.list}>
      {onWallet === undefined && <WalletRequests />}
      {offered.length > 0 && lead && <p className="muted">{lead}</p>}
      {offered.map((connector) => (
        <Button
          key={connector.uid}
          size="large"
          className={styles.choice}
          busy={choosing.isPending && choosing.variables.uid === connector.uid}
          disabled={choosing.isPending}
          onClick={() => choosing.mutate(connector)}
        >
          <span>{walletNameOf(connector)}</span>
          <small>{connector.id === BURNER_ID ? "Its money is worthless" : "In this browser"}</small>
        </Button>
      ))}
      {wallet.address !== undefined && wallet.connector !== undefined ? (
        <div className="row spread">
          <span className="muted">
            Connected: {walletNameOf(wallet.connector)}{" "}
            <HexText value={wallet.address} label="wallet's address" />
          </span>
          <Button size="small" variant="ghost" busy={leaving.isPending} onClick={() => leaving.mutate()}>
            Disconnect
          </Button>
        </div>
      ) : (
        !light &&
        !usable.some(({ type }) => type === "injected") && (
          <p className="muted">No wallet was found in this browser.</p>
        )
      )}
      {error !== null && <ErrorNotice error={error} />}
    </div>
  );
}

/**
 * Returns the wallets discovered through EIP-6963 (falling back to `window.ethereum`), plus the local test account. A
 * light local market accepts only the test account.
 */
function useUsableConnectors(): Connector[] {
  const connectors = useConnectors();
  if (useNetwork().light) return connectors.filter(({ id }) => id === BURNER_ID);
  const isAnnounced = connectors.some(({ type, id }) => type === "injected" && id !== "injected");
  return connectors.filter(({ id }) => id !== "injected" || (!isAnnounced && "ethereum" in globalThis));
}
