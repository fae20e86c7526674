import { describeWalletOutcome } from "@dekuper/client/internal/account";
import type { MarketWallet } from "@dekuper/client/internal/market";
import { skipToken, useQuery } from "@tanstack/react-query";
import type { Address } from "viem";
import { useConfig, useConnection } from "wagmi";
import { getWalletClient } from "wagmi/actions";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import {
  checkIntervalMsOf,
  checkUnfollowedRequests,
  forgetRequest,
  readRequests,
} from "./stored-requests.ts";
import styles from "./wallet.module.css";

const STORAGE_POLL_MS = 250;

/** Returns the connected wallet's stored requests, and follows those that an earlier page has left. */
export function useWalletRequests(): ReturnType<typeof readRequests> {
  const config = useConfig();
  const { address } = useConnection();
  const { network, publicClient: client } = useMarket();
  const read = () => (address ? readRequests(network, address) : []);
  const { data: requests } = useQuery({
    queryKey: ["wallet requests", address],
    queryFn: read,
    initialData: read,
    refetchInterval: STORAGE_POLL_MS,
    networkMode: "always",
    gcTime: 0,
  });
  const check = async (from: Address): Promise<null> => {
    // A wallet that is locked or on another chain cannot help, but the chain still shows the effect.
    const wallet = await getWalletClient(config, { chainId: network.deployment.chainId }).catch(
      () => undefined,
    );
    await checkUnfollowedRequests({ client, network, wallet: wallet as MarketWallet | undefined }, from);
    return null;
  };
  useQuery({
    queryKey: ["wallet request checks", address],
    queryFn: address && requests.some(({ state }) => state === "pending") ? () => check(address) : skipToken,
    refetchInterval: checkIntervalMsOf(network),
  });
  return requests;
}

/** Shows the requests that the wallet has not carried out yet, and the outcomes that no form has shown. */
export function WalletRequests() {
  const { token } = useMarket().network.deployment;
  return useWalletRequests().map(({ slot, state, request: { what, id, to } }) =>
    state === "pending" ? (
      <Notice key={slot} tone="info">
        <p role="status">
          {id === undefined
            ? `Confirm the request to ${what} in your wallet.`
            : `The request to ${what} is not on the chain yet. If your wallet has several owners, it may need their signatures. It stays open if you close this page.`}
        </p>
        <details className={styles.giveUp}>
          <summary>No longer in your wallet?</summary>
          <p>
            The app cannot cancel it. If your wallet still has it and you send another, both can take effect.
          </p>
          <Button size="small" onClick={() => forgetRequest(slot)}>
            Stop waiting
          </Button>
        </details>
      </Notice>
    ) : (
      <Notice key={slot} tone={state === "done" ? "good" : "warning"}>
        <div className="row spread">
          <p role="status">
            {describeWalletOutcome(what, state)}
            {state === "done" && to === token && " That step alone adds no money to your balance."}
          </p>
          <Button size="small" onClick={() => forgetRequest(slot)}>
            Dismiss
          </Button>
        </div>
      </Notice>
    ),
  );
}
