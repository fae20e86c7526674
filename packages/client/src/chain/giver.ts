/** Finds the account that gave an allowance, which its holder has to ask for gas. */
import {
  allowanceRegistryAbi,
  DekuperError,
  lacksCoin,
  type Message,
  msg,
  type Network,
  onCommandLine,
} from "@dekuper/protocol";
import { type Address, type PublicClient, zeroAddress } from "viem";
import { failedTo } from "./errors.ts";

interface ChainAccess {
  readonly client: PublicClient;
  readonly network: Network;
}

export const ASK_GIVER_FOR_GAS: Message = msg`This key is an allowance, so ask its giver to ${onCommandLine(
  "run `dekuper allowance give NAME`",
  "top it up",
)}, which refills its gas.`;

/** Returns undefined unless the registry has `account` as an allowance. */
export async function readGiver(
  { client, network }: ChainAccess,
  account: Address,
): Promise<{ readonly giver: Address; readonly isClosed: boolean } | undefined> {
  const { allowanceRegistry: address } = network.deployment;
  if (address === undefined) return undefined;
  const [giver, isClosed] = await client
    .readContract({ address, abi: allowanceRegistryAbi, functionName: "records", args: [account] })
    .catch(failedTo("read the allowance", network));
  return giver === zeroAddress ? undefined : { giver, isClosed };
}

/** Returns the giver of an open allowance. That only improves advice, so an outage gives undefined too. */
export async function findGiver(chain: ChainAccess, account: Address): Promise<Address | undefined> {
  const found = await readGiver(chain, account).catch(() => undefined);
  return found?.isClosed ? undefined : found?.giver;
}

/** Counts the allowances that an account has given, including closed ones. */
export async function countGivenBy({ client, network }: ChainAccess, giver: Address): Promise<number> {
  const { allowanceRegistry: address } = network.deployment;
  if (address === undefined) return 0;
  const count = await client
    .readContract({ address, abi: allowanceRegistryAbi, functionName: "countOf", args: [giver] })
    .catch(failedTo("read the allowances", network));
  return Number(count);
}

/** Like `lacksCoin`, but sends the holder of an allowance to its giver. In a lab, the founder's server refills allowances. */
export async function gasShortageError(
  chain: ChainAccess,
  what: string,
  lack: Parameters<typeof lacksCoin>[2],
  cause?: unknown,
): Promise<DekuperError> {
  const error = lacksCoin(chain.network, what, lack, cause);
  const giver = chain.network.lab ? undefined : await findGiver(chain, lack.account);
  if (giver === undefined) return error;
  return new DekuperError(error.code, error.message, {
    details: { ...error.details, giver },
    hint: msg`${ASK_GIVER_FOR_GAS} Or add it yourself: ${error.hint}`,
    cause,
  });
}
