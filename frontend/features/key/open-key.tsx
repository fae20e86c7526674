import type { SignedIn } from "@dekuper/client";
import { useState } from "react";
import { useMarket } from "../market/market-provider.tsx";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import { KeyFilePicker } from "./key-file.tsx";
import { keyOfWallet } from "./wallet-key.ts";

/** The two places outside this browser from which a key can come: a wallet, and a file. It shows what `onKey` throws. */
export function OpenKey({ onKey }: { onKey: (opened: SignedIn) => void }) {
  const market = useMarket();
  const [isReleased, setIsReleased] = useState(false);
  return (
    <>
      <WalletConnection
        lead="A wallet gives you the same key in any browser. It signs messages for that, which moves no money."
        onWallet={async (wallet) => onKey(await keyOfWallet(market, wallet, isReleased))}
      />
      <KeyFilePicker
        label="Or open a key file, also one of the command"
        onKey={(key) => onKey({ key, isRecoverable: true, former: [] })}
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
        </div>
      </details>
    </>
  );
}
