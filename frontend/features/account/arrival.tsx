import { AS_STEP } from "@dekuper/client/internal/account";
import { coinSymbol, formatMoney, isDekuperError, type Token } from "@dekuper/protocol";
import { skipToken, useQuery, useQueryClient } from "@tanstack/react-query";
import { useRouter } from "next/router";
import type { Address } from "viem";
import { Button, LinkButton } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useFunds, usePaymentToken } from "../market/market-queries.ts";
import { refreshAccountQueries, useAction } from "../market/use-action.ts";
import styles from "./account.module.css";
import { depositIncomingTokens } from "./deposit-arrived.ts";

/** Delay before retrying a failed deposit, in milliseconds. */
const RETRY_DELAY_MS = 15_000;

/**
 * Automatically deposits tokens that were sent to the key's address, and shows a notice while they wait. Set `linksToGas`
 * to add an "Add gas" link on pages that do not ask for gas themselves.
 */
export function Arrival({ token, linksToGas = false }: { token: Token; linksToGas?: boolean }) {
  const market = useMarket();
  const queries = useQueryClient();
  const { address, tokens = 0n, coin = 0n } = useFunds().data ?? {};
  const deposit = async (to: Address): Promise<boolean> => {
    const isDeposited = await depositIncomingTokens(market, to);
    if (isDeposited) await refreshAccountQueries(queries);
    return isDeposited;
  };
  const { isFetching, error } = useQuery({
    // Every transaction changes the key's gas balance, so the query runs again for each new nonce.
    queryKey: ["arrival", address, `${tokens} ${coin}`],
    queryFn: address && coin > 0n ? () => deposit(address) : skipToken,
    refetchInterval: ({ state }) => state.error !== null && RETRY_DELAY_MS,
    gcTime: 0,
  });
  const adding = useAction((amount: bigint) => market.deposit(amount, AS_STEP));
  if (tokens === 0n) return null;
  const sum = formatMoney(tokens, token);
  if (coin === 0n || isDekuperError(error, "INSUFFICIENT_GAS"))
    return (
      <Notice tone="warning">
        <div className="row spread" role="status">
          {sum} have arrived. Depositing them needs {coinSymbol(market.network)} for gas.
          {linksToGas && (
            <LinkButton size="small" href="/account">
              Add gas
            </LinkButton>
          )}
        </div>
      </Notice>
    );
  return (
    <Notice tone="info">
      <div className="row spread" role="status">
        {sum} are at your key's address, and not in your balance yet.
        <Button size="small" busy={isFetching || adding.isPending} onClick={() => adding.mutate(tokens)}>
          Move to the balance
        </Button>
      </div>
      {(error ?? adding.error) !== null && <ErrorNotice error={error ?? adding.error} />}
    </Notice>
  );
}

/** Shows the notice about incoming tokens above every page except Balance, whose deposit form already includes it. */
export function ArrivalAbovePage() {
  const token = usePaymentToken();
  if (useRouter().pathname === "/account" || token === undefined) return null;
  return (
    <div className={styles.abovePage}>
      <Arrival token={token} linksToGas />
    </div>
  );
}
