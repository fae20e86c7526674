import type { Market, StatementLine } from "@dekuper/client/internal";
import { formatAmount, paymentEscrowAbi, type Token } from "@dekuper/protocol";
import { skipToken, useQuery } from "@tanstack/react-query";
import type { Address } from "viem";
import { useMarket } from "../market/market-provider.tsx";

/** A gift's deposit is sent as soon as its withdrawal is mined, so it follows within this many blocks. */
const GIFT_WINDOW_BLOCKS = 99n;
const RETRY_DELAY_MS = 5_000;

/** Finds the account into which a key deposited the tokens that it had just withdrawn to its own address. */
async function findRecipient(
  { publicClient, network }: Market,
  from: Address,
  { block, change }: StatementLine,
): Promise<{ readonly to: Address | undefined; readonly isFinal: boolean }> {
  const [head, last] = [await publicClient.getBlockNumber(), block + GIFT_WINDOW_BLOCKS];
  if (head < block) return { to: undefined, isFinal: false };
  const deposits = await publicClient.getContractEvents({
    address: network.deployment.paymentEscrow,
    abi: paymentEscrowAbi,
    eventName: "Deposited",
    args: { from },
    fromBlock: block,
    toBlock: head < last ? head : last,
    strict: true,
  });
  const to = deposits.find(({ args }) => args.amount >= -change)?.args.account;
  return { to, isFinal: to !== undefined || head >= last };
}

/**
 * Describes a statement's line if it is a transfer to or from one of the allowances in `labels`. The escrow has no
 * transfers, so on the chain a gift is a withdrawal followed by a deposit for the allowance.
 */
export function useAllowanceTransferText(
  account: Address,
  line: StatementLine,
  labels: ReadonlyMap<Address, string>,
  token: Token,
): string | undefined {
  const market = useMarket();
  const mayBeGift = labels.size > 0 && line.kind === "withdrawn" && line.party === account;
  const { data } = useQuery({
    queryKey: ["recipient", line.transaction, line.kind],
    queryFn: mayBeGift ? () => findRecipient(market, account, line) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    refetchInterval: ({ state }) => state.data?.isFinal === false && RETRY_DELAY_MS,
  });
  const label = "party" in line ? labels.get(data?.to ?? line.party) : undefined;
  if (label === undefined) return undefined;
  return line.change < 0n
    ? `Gave ${formatAmount(-line.change, token)} to ${label}`
    : `${formatAmount(line.change, token)} came back from ${label}`;
}
