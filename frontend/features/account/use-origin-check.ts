import { type Deployment, tryParseJson } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { type Address, type Hex, isAddress } from "viem";
import { useKey } from "../key/key-provider.tsx";
import { readLegacyWallets } from "../key/older-formats/wallet-accounts.ts";
import { useMarket } from "../market/market-provider.tsx";
import { readText } from "../storage/kept-text.ts";

/** The bytecode prefix of an EIP-7702 account. Unlike a contract wallet, such an account signs with its own private key. */
const DELEGATION_PREFIX = "0xef0100";

const isContract = (code: Hex | undefined): boolean =>
  code !== undefined && !code.startsWith(DELEGATION_PREFIX);

interface WagmiStore {
  readonly state?: {
    readonly connections?: { readonly value?: [string, { readonly accounts: string[] }][] };
  };
}

/** Lists the wallets that this browser has used. It reads wagmi's storage directly, since most pages do not load wagmi. */
function rememberedWallets(deployment: Deployment): Address[] {
  const store = tryParseJson<WagmiStore>(readText(`dekuper.${deployment.chainId}.store`) ?? "");
  const connected = store?.state?.connections?.value?.flatMap(([, { accounts }]) => accounts) ?? [];
  return [...connected.filter((account) => isAddress(account)), ...readLegacyWallets(deployment)];
}

/** Marks a key of unknown origin as suspect if `connected`, or any wallet used in this browser, is a contract wallet. */
export function useKeyExposureCheck(connected?: Address): void {
  const { publicClient, network } = useMarket();
  const { key, secrecy, setSecrecy } = useKey();
  // Read the list once at mount, because wagmi forgets any wallet that it cannot reconnect.
  const [remembered] = useState(() => rememberedWallets(network.deployment));
  const wallets = [...new Set([...remembered, ...(connected ? [connected] : [])])];
  const isUnknown = key !== undefined && secrecy === "unknown";
  const { data: hasContract } = useQuery({
    queryKey: ["contract wallets", wallets],
    queryFn: async () =>
      (await Promise.all(wallets.map((address) => publicClient.getCode({ address })))).some(isContract),
    enabled: isUnknown && wallets.length > 0,
  });
  useEffect(() => {
    if (isUnknown && hasContract) setSecrecy([key], "suspect");
  }, [isUnknown, hasContract, key, setSecrecy]);
}
