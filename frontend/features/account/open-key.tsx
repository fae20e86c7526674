import type { SignaturePurpose, SignInResult } from "@dekuper/client/internal/account";
import { type MarketWallet, walletError } from "@dekuper/client/internal/market";
import { useState } from "react";
import { flushSync } from "react-dom";
import type { Hex } from "viem";
import { isRejectedByUser } from "../../ui/describe-error.ts";
import type { Secrecy } from "../key/secrecy.ts";
import { deriveKeyFromWallet } from "../key/wallet-key.ts";
import { useMarket } from "../market/market-provider.tsx";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import { KeyFilePicker } from "./key-file.tsx";
import { SignatureNotice } from "./signature-notice.tsx";

export interface RestoredKey extends SignInResult {
  /** True if the user declined the signature that would have shown the key to be recoverable. */
  readonly isCheckDeclined?: boolean;
}

/** Lets the user restore a spending key from a wallet or a key file. It displays any error that `onKey` throws. */
export function RestoreKey({ onKey }: { onKey: (opened: RestoredKey, secrecy: Secrecy) => void }) {
  const market = useMarket();
  const [isReleased, setIsReleased] = useState(false);
  const [isThorough, setIsThorough] = useState(false);
  const [signature, setSignature] = useState<SignaturePurpose & { isDeclined?: boolean }>();
  const restore = async (wallet: MarketWallet): Promise<void> => {
    let declined: SignaturePurpose | undefined;
    const requestSignature = async (purpose: SignaturePurpose, sign: () => Promise<Hex>): Promise<Hex> => {
      const isFirst = purpose.number === 1 && !purpose.isRepeat;
      // The explanation must be on the page before the wallet's window opens.
      if (!isFirst && wallet.account.type !== "local") flushSync(() => setSignature(purpose));
      try {
        return await sign();
      } catch (error) {
        if (!isFirst && isRejectedByUser(error)) declined = purpose;
        throw walletError(error, "sign in", market.network);
      } finally {
        setSignature(undefined);
      }
    };
    setSignature(undefined);
    try {
      const opened = await deriveKeyFromWallet(market, wallet, { isReleased, isThorough, requestSignature });
      onKey({ ...opened, isCheckDeclined: declined !== undefined }, opened.isExposed ? "exposed" : "secret");
    } catch (error) {
      if (declined === undefined || declined.isRepeat) throw error;
      setSignature({ ...declined, isDeclined: true });
    }
  };
  return (
    <>
      {signature && <SignatureNotice {...signature} />}
      <WalletConnection
        lead={
          market.network.light
            ? "This local market runs code as you, so it takes orders only from its test account."
            : "A wallet gives you the same key in any browser. It usually asks for two signatures: one opens the key, and one checks it. Neither moves money. A contract wallet, such as Safe, needs a key file instead."
        }
        onWallet={restore}
      />
      <KeyFilePicker
        label="Or open a key file"
        onKey={(key, secrecy) => onKey({ key, isRecoverable: true, former: [] }, secrecy)}
      />
      <details className="muted">
        <summary>Cannot find your account?</summary>
        <div className="stack">
          <p>A wallet gives each site another key. For an account from another site, open its key file.</p>
          <label>
            <input
              type="checkbox"
              checked={isReleased}
              onChange={({ target }) => setIsReleased(target.checked)}
            />{" "}
            My wallet has an account from Dekuper 0.1.0
          </label>
          <label>
            <input
              type="checkbox"
              checked={isThorough}
              onChange={({ target }) => setIsThorough(target.checked)}
            />{" "}
            My wallet opens a key that I have replaced
          </label>
        </div>
      </details>
    </>
  );
}
