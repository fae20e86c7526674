import type { ComponentProps } from "react";
import type { Hex } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { useNetwork } from "../network/network-provider.tsx";
import styles from "./account.module.css";
import type { DepositRequest } from "./deposit-request.ts";
import { useIsClosedAllowance } from "./use-closed-allowance.ts";

/** Returns the key that pays out play money. Only a local market has one, and an exposed or closed key gets none. */
function useFaucetKey(): Hex | undefined {
  const { burnerKey, lab } = useNetwork();
  const isClosed = useIsClosedAllowance();
  return useRotationStep() === undefined && !isClosed && lab === undefined ? burnerKey : undefined;
}

export function useOffersPlayMoney(): boolean {
  return useFaucetKey() !== undefined;
}

type Props = DepositRequest & Pick<ComponentProps<typeof Button>, "variant" | "size">;

/** On a local market, signs the visitor in and adds tokens and gas, with one click. Shows nothing on other markets. */
export function PlayMoneyButton({ variant = "primary", size = "medium", ...request }: Props) {
  const market = useMarket();
  const faucetKey = useFaucetKey();
  const { key, setKey, setSecrecy } = useKey();
  const { mutate, isPending, data, error } = useAction(
    async (payer: Hex) => {
      const { grantPlayMoney } = await import("./faucet.ts");
      const { account, sum } = await grantPlayMoney(market, payer, key, request);
      if (key === undefined) {
        setSecrecy([...account.former, account.key], "secret");
        setKey(account.key, true, account.former);
      }
      return sum;
    },
    () => request.onAdded?.(),
  );
  if (faucetKey === undefined) return null;
  return (
    <div className={styles.playMoney}>
      <Button variant={variant} size={size} busy={isPending} onClick={() => mutate(faucetKey)}>
        Get play money
      </Button>
      <p className={styles.done} role="status">
        {data && `Added ${data}.`}
      </p>
      {error !== null && <ErrorNotice error={error} />}
    </div>
  );
}
