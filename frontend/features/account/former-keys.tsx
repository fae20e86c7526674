import { createMarket, moveBalance, rotateKey } from "@dekuper/client";
import type { MovedBalance, SpendingKey } from "@dekuper/client/internal/account";
import { type MarketWallet, walletClientOf } from "@dekuper/client/internal/market";
import { formatMoney } from "@dekuper/protocol";
import { HexText } from "../../ui/address.tsx";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useFunds, useNodes, usePaymentToken } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import styles from "./account.module.css";
import { downloadKeyFile, useSignInWithRandomKey } from "./key-file.tsx";
import { PaymentError } from "./payment-error.tsx";
import { markReplacedOnce } from "./use-replaced-marks.ts";

/** Returns a function that transfers the balance and the allowances from an old key to its replacement. */
export function useMoveBalance(): (from: SpendingKey, to: SpendingKey) => Promise<MovedBalance> {
  const { network, publicClient } = useMarket();
  const allowances = useSupervision()?.dekuper.allowances;
  const marketOf = ({ account }: SpendingKey) =>
    createMarket({ network, publicClient, wallet: walletClientOf(network, account) });
  return async (from, to) => {
    const moved = await moveBalance(marketOf(from), to.account.address);
    await allowances?.handOver(to);
    // The user may close the page next. If the new key has no gas yet, `useReplacedKeyMarks` tries again later.
    await markReplacedOnce(marketOf(to), from).catch(() => undefined);
    return moved;
  };
}

/** Creates a replacement key, derived from a wallet or at random. The balance moves only once the new key can be restored. */
export function ReplaceKey({ current, onDone }: { current: SpendingKey; onDone: () => void }) {
  const market = useMarket();
  const move = useMoveBalance();
  const { former, setKey, setSecrecy } = useKey();
  const { light } = useNetwork();
  const switchToRandomKey = useSignInWithRandomKey();
  const replacing = useAction(async () => switchToRandomKey(), onDone);
  const replace = async (wallet: MarketWallet): Promise<void> => {
    const { key, isRecoverable } = await rotateKey({ market, wallet, origin: location.origin }, current);
    setKey(key, isRecoverable, [...former, current]);
    setSecrecy([key], "secret");
    if (isRecoverable) await move(current, key);
    else downloadKeyFile(key);
    onDone();
  };
  return (
    <div className={styles.formHead}>
      <p>
        If somebody may have your key, make a new one, and move your balance to it. The old key keeps what
        running tasks need, and still stops and fetches its runs.
      </p>
      <WalletConnection
        lead="Your wallet asks for several signatures: one to find each key that you have used, and then for the new key."
        onWallet={replace}
      />
      {light === undefined && <Button onClick={() => replacing.mutate()}>Replace without a wallet</Button>}
      {replacing.error !== null && <ErrorNotice error={replacing.error} />}
    </div>
  );
}

/** Shows a key that the user has replaced, and offers to move its remaining money. */
export function FormerKey({ former }: { former: SpendingKey }) {
  const move = useMoveBalance();
  const token = usePaymentToken();
  const { key, isSafe } = useKey();
  // During a key rotation, the wizard has its own button for moving the balance.
  const offersMove = useRotationStep() === undefined;
  const { address } = former.account;
  const { free = 0n, tokens = 0n } = useFunds(address).data ?? {};
  const moving = useAction(async () => key && move(former, key));
  const nodes = useNodes().data?.filter(({ owner, isRetired }) => owner === address && !isRetired) ?? [];
  const kept = moving.data?.kept ?? 0n;
  return (
    <div className={styles.buttons}>
      <span>
        Former key <HexText value={address} label="former account address" />
      </span>
      {offersMove && free + tokens > 0n && token !== undefined && (
        <Button size="small" busy={moving.isPending} disabled={!isSafe} onClick={() => moving.mutate()}>
          Move {formatMoney(free + tokens, token)} to your key
        </Button>
      )}
      {kept > 0n && token !== undefined && (
        <span role="status">
          It keeps {formatMoney(kept, token)} for its running tasks. Stop them to move it.
        </span>
      )}
      {nodes.map((node) => (
        <span key={node.address} role="status">
          It still owns the node <HexText value={node.address} label="node address" />, and receives its
          earnings. Hand the node over with <code>dekuper node successor</code>.
        </span>
      ))}
      {moving.error !== null && <PaymentError error={moving.error} />}
    </div>
  );
}
