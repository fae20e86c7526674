import type { SignInResult } from "@dekuper/client/internal";
import { useState } from "react";
import type { Secrecy } from "../key/secrecy.ts";
import { deriveKeyFromWallet } from "../key/wallet-key.ts";
import { useMarket } from "../market/market-provider.tsx";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import { KeyFilePicker } from "./key-file.tsx";

/** Lets the user restore a spending key from a wallet or a key file. It displays any error that `onKey` throws. */
export function RestoreKey({ onKey }: { onKey: (opened: SignInResult, secrecy: Secrecy) => void }) {
  const market = useMarket();
  const [isReleased, setIsReleased] = useState(false);
  const [isThorough, setIsThorough] = useState(false);
  return (
    <>
      <WalletConnection
        lead={
          market.network.light
            ? "This local market runs code as you, so it takes orders only from its test account."
            : "A wallet gives you the same key in any browser. It signs messages for that, which moves no money. A contract wallet, such as Safe, needs a key file instead."
        }
        onWallet={async (wallet) => {
          const opened = await deriveKeyFromWallet(market, wallet, { isReleased, isThorough });
          onKey(opened, opened.isExposed ? "exposed" : "secret");
        }}
      />
      <KeyFilePicker
        label="Or open a key file, also one of the command"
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
