import { newSpendingKey } from "@dekuper/client";
import { Button } from "../../ui/button.tsx";
import { Skeleton } from "../../ui/page.tsx";
import { AddMoney, type Need } from "../account/add-money.tsx";
import { useToken } from "../market/market-queries.ts";
import { Wallets } from "../wallet/wallets.tsx";
import { saveKey } from "./key-file.tsx";
import { useKey } from "./key-provider.tsx";
import { OpenKey } from "./open-key.tsx";
import { SignedOutKeys } from "./signed-out-keys.tsx";

/** The steps before the first run: sign in, then add money. */
export function SignInSteps(need: Need) {
  const { key } = useKey();
  const token = useToken();
  return (
    <Wallets>
      {key === undefined ? (
        <SignIn />
      ) : token === undefined ? (
        <Skeleton height="6rem" />
      ) : (
        <AddMoney key={key.account.address} spendingKey={key} token={token} {...need} />
      )}
    </Wallets>
  );
}

function SignIn() {
  const { setKey, signedOut } = useKey();
  const start = (): void => {
    const key = newSpendingKey();
    setKey(key);
    saveKey(key);
  };
  return (
    <div className="stack">
      <p className="muted">
        Your account is a key that this browser keeps. It pays for your runs, and can spend only the money
        that you add.
      </p>
      <SignedOutKeys />
      <Button size="large" variant={signedOut.length === 0 ? "primary" : "secondary"} onClick={start}>
        Start without a wallet
      </Button>
      <p className="muted">This makes a new key, and saves it as a file.</p>
      <OpenKey onKey={({ key, isRecoverable, former }) => setKey(key, isRecoverable, former)} />
    </div>
  );
}
