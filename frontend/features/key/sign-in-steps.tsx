import { useState } from "react";
import { Skeleton } from "../../ui/page.tsx";
import { AddMoney } from "../account/add-money.tsx";
import { useToken } from "../market/market-queries.ts";
import { ConnectList } from "../wallet/connect-list.tsx";
import styles from "../wallet/wallet.module.css";
import { Wallets } from "../wallet/wallets.tsx";
import { KeyFilePicker, StartWithoutWallet } from "./key-file.tsx";
import { useKey } from "./key-provider.tsx";
import { useSignIn } from "./use-sign-in.ts";

export interface SignInProps {
  /** Amount that is missing for a run, in token base units. */
  readonly missing?: bigint | undefined;
  /** True to suggest just that amount, because a button has named it. */
  readonly isExact?: boolean | undefined;
  /** Called once money has arrived. */
  readonly onAdded?: (() => void) | undefined;
}

/** The steps before the first run: sign in, then add money. */
export function SignInSteps(props: SignInProps) {
  return (
    <Wallets>
      <Steps {...props} />
    </Wallets>
  );
}

function Steps(props: SignInProps) {
  const { key } = useKey();
  const token = useToken();
  const [isReleased, setIsReleased] = useState(false);
  const signIn = useSignIn(isReleased);
  return key === undefined ? (
    <div className={styles.list}>
      <p className={styles.small}>
        Your wallet signs twice, to make a key for this browser and to check it. The key pays for your runs
        without asking again, and can lose only the money that you add.
      </p>
      <ConnectList
        busy={signIn.isPending ? signIn.variables : undefined}
        error={signIn.error}
        onChoose={signIn.mutate}
      />
      <StartWithoutWallet />
      <KeyFilePicker />
      <label className={styles.small}>
        <input
          type="checkbox"
          checked={isReleased}
          onChange={(event) => setIsReleased(event.target.checked)}
        />{" "}
        My wallet has an account from Dekuper 0.1.0
      </label>
    </div>
  ) : token === undefined ? (
    <Skeleton height="6rem" />
  ) : (
    <div className={styles.list}>
      <p className={styles.small}>
        Runs are paid from your balance, by the second and for at least 1 minute. You can withdraw what is
        left at any time.
      </p>
      <AddMoney token={token} {...props} />
    </div>
  );
}
