import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Skeleton } from "../../ui/page.tsx";
import { useKey } from "../key/key-provider.tsx";
import type { Secrecy } from "../key/secrecy.ts";
import { usePaymentToken } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { WalletProvider } from "../wallet/wallets.tsx";
import { AddMoney } from "./add-money.tsx";
import type { DepositRequest } from "./deposit-request.ts";
import { downloadKeyFile, KeyFilePicker, useSignInWithRandomKey } from "./key-file.tsx";
import { type RestoredKey, RestoreKey } from "./open-key.tsx";
import { PlayMoneyButton, useOffersPlayMoney } from "./play-money.tsx";
import { SignedOutKeys } from "./signed-out-keys.tsx";

/** The steps before the first run: sign in, then add money. */
export function SignInSteps(need: DepositRequest) {
  const { key, isSafe } = useKey();
  const [unrecoverable, setUnrecoverable] = useState<RestoredKey>();
  const token = usePaymentToken();
  return (
    <WalletProvider>
      {key === undefined ? (
        <SignIn need={need} onUnrecoverable={setUnrecoverable} />
      ) : token === undefined ? (
        <Skeleton height="6rem" />
      ) : (
        <div className="stack">
          {unrecoverable && !isSafe && (
            <p>
              {unrecoverable.isCheckDeclined
                ? "You declined the second signature"
                : "Your wallet cannot be relied on to restore a key"}
              , so this is a new account with a key file. If you have an account already, sign out and open
              its file.
            </p>
          )}
          <AddMoney key={key.account.address} spendingKey={key} token={token} {...need} />
        </div>
      )}
    </WalletProvider>
  );
}

function SignIn({
  need,
  onUnrecoverable,
}: {
  need: DepositRequest;
  onUnrecoverable: (opened: RestoredKey) => void;
}) {
  const { setKey, setSecrecy, signedOut } = useKey();
  const { light, lab } = useNetwork();
  const offersPlayMoney = useOffersPlayMoney();
  const start = useSignInWithRandomKey();
  const [choice, setChoice] = useState<{ opened: RestoredKey; secrecy: Secrecy }>();
  const open = (opened: RestoredKey, secrecy: Secrecy): void => {
    const { key, isRecoverable, former } = opened;
    setSecrecy([...former, key], secrecy);
    setKey(key, isRecoverable, former);
    if (isRecoverable) return;
    downloadKeyFile(key);
    onUnrecoverable(opened);
  };
  if (lab !== undefined)
    return (
      <div className="stack">
        <p>
          To sign in, run <code>dekuper app</code> and open the link that it prints.
        </p>
        <SignedOutKeys />
        <KeyFilePicker
          label="Or open a key file, such as an allowance"
          onKey={(key, secrecy) => open({ key, isRecoverable: true, former: [] }, secrecy)}
        />
      </div>
    );
  const sharedKey = choice?.opened.sharedKey;
  if (choice !== undefined && sharedKey !== undefined)
    return (
      <div className="stack">
        <Notice tone="warning">
          Earlier versions of this app gave all wallets like yours one shared account, which anybody can open.
          Somebody has used it.
        </Notice>
        <Button size="large" variant="primary" onClick={() => open(choice.opened, choice.secrecy)}>
          Continue with my own key
        </Button>
        <p className="muted">
          If you added money with this wallet before, open the shared account to move it out. Its balance and
          runs may also be other people's.
        </p>
        <Button onClick={() => open({ key: sharedKey, isRecoverable: true, former: [] }, "exposed")}>
          Open the shared account
        </Button>
      </div>
    );
  return (
    <div className="stack">
      <PlayMoneyButton size="large" {...need} />
      <p className="muted">
        {offersPlayMoney
          ? "On this local market, that is all you need to start a run. The other ways to sign in are below."
          : "Your account is a key that this browser stores. It pays for your runs, and can spend only the money that you add."}
      </p>
      <SignedOutKeys />
      {!light && (
        <>
          <Button
            size="large"
            variant={signedOut.length === 0 && !offersPlayMoney ? "primary" : "secondary"}
            onClick={start}
          >
            Start without a wallet
          </Button>
          <p className="muted">This makes a new key, and saves it as a file.</p>
        </>
      )}
      <RestoreKey
        onKey={(opened, secrecy) =>
          opened.sharedKey ? setChoice({ opened, secrecy }) : open(opened, secrecy)
        }
      />
    </div>
  );
}
