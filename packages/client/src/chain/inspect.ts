/**
 * Verifies a market before a user trusts it with money. Anyone can write a network file, so the contracts that it names
 * are compared with the bytecode of known releases. Their creation transaction is checked too, because a different
 * constructor could deploy the same code with forged balances.
 */

import {
  creditsAbi,
  DekuperError,
  endorsementRegistryAbi,
  nodeRegistryAbi,
  paymentEscrowAbi,
  TOKEN_DECIMALS,
  taskRegistryAbi,
} from "@dekuper/protocol";
import { type Address, type Hex, isAddressEqual } from "viem";
import { readToken, type TokenInfo } from "./account.ts";
import { checkNetwork } from "./check.ts";
import { findFirstBlockWith, readCreationCode } from "./creation.ts";
import {
  allowanceRegistryCreation,
  allowanceRegistryFingerprint,
  currentRevision,
  endorsementRegistryCreation,
  endorsementRegistryFingerprint,
} from "./current-revision.ts";
import { failedTo } from "./errors.ts";
import { hashOfCode, type KnownRevision } from "./fingerprint.ts";
import type { ChainAccess } from "./logs.ts";
import { releasedRevisions } from "./older-contracts/fingerprints.ts";

/** A market's properties, as read from the chain. */
export interface MarketFacts {
  readonly revision: number;
  readonly token: TokenInfo;
  /** The account that can mint the token, if the token has an `issuer()` function as Dekuper's credits do. */
  readonly issuer: Address | undefined;
  /** The market's fee on each payment, in hundredths of a percent. */
  readonly feeBps: number;
  readonly feeRecipient: Address;
  /** False if the RPC cannot show the transaction that created the contracts. A modified one could have preset balances. */
  readonly isCreationChecked: boolean;
  /** Set if the RPC cannot show the transaction that created the allowance registry. A modified one could have preset entries. */
  readonly isRegistryUnchecked?: true | undefined;
  /** The same for the endorsement registry. */
  readonly areEndorsementsUnchecked?: true | undefined;
}

const CONTRACTS = ["taskRegistry", "nodeRegistry", "paymentEscrow"] as const;
/** Length of the three arguments of TaskRegistry's constructor, in hex digits. */
const CONSTRUCTOR_ARGS_LENGTH = 3 * 64;

/** The contracts that a market may lack. */
const REGISTRIES = {
  allowanceRegistry: {
    title: "allowance registry",
    fingerprint: allowanceRegistryFingerprint,
    creation: allowanceRegistryCreation,
    argsLength: 0,
  },
  endorsementRegistry: {
    title: "endorsement registry",
    fingerprint: endorsementRegistryFingerprint,
    creation: endorsementRegistryCreation,
    argsLength: 64,
  },
} as const;
type RegistryName = keyof typeof REGISTRIES;

/**
 * Checks that a network file names genuine Dekuper contracts that refer to each other and to the named token. The RPC is
 * trusted. Throws the errors of `Market.check`, and `NETWORK_MISMATCH` if the code or the references differ.
 */
export async function inspectMarket(access: ChainAccess): Promise<MarketFacts> {
  const { client, network } = access;
  await checkNetwork(client, network);
  const known = await revisionOf(access).catch(failedTo("read the contracts", network));
  await Promise.all([
    checkContractReferences(access),
    checkRegistryCode(access, "allowanceRegistry"),
    checkEndorsementRegistry(access),
  ]).catch(failedTo("read the contracts", network));
  const tasks = { address: network.deployment.taskRegistry, abi: taskRegistryAbi } as const;
  const credits = { address: network.deployment.token, abi: creditsAbi } as const;
  const [token, issuer, feeBps, feeRecipient, isCreationChecked, isRegistryChecked, areEndorsementsChecked] =
    await Promise.all([
      readToken(client, network),
      client.readContract({ ...credits, functionName: "issuer" }).catch(() => undefined),
      client.readContract({ ...tasks, functionName: "feeBps" }),
      client.readContract({ ...tasks, functionName: "feeRecipient" }),
      checkCreation(access, known),
      checkRegistryCreation(access, "allowanceRegistry"),
      checkRegistryCreation(access, "endorsementRegistry"),
    ]).catch(failedTo("read the contracts", network));
  if (token.decimals !== TOKEN_DECIMALS)
    throw mismatchError(`its token has ${token.decimals} decimals`, "token");
  return {
    revision: known.revision,
    token,
    issuer,
    feeBps: Number(feeBps),
    feeRecipient,
    isCreationChecked,
    ...(!isRegistryChecked && { isRegistryUnchecked: true }),
    ...(!areEndorsementsChecked && { areEndorsementsUnchecked: true }),
  };
}

async function revisionOf({ client, network }: ChainAccess): Promise<KnownRevision> {
  const codes = await Promise.all(
    CONTRACTS.map((name) => client.getCode({ address: network.deployment[name] })),
  );
  const strangerIn = (known: KnownRevision) =>
    CONTRACTS.find((name, at) => hashOfCode(codes[at] ?? "0x", known[name].immutables) !== known[name].hash);
  const revisions = [currentRevision, ...releasedRevisions];
  const found = revisions.find((known) => strangerIn(known) === undefined);
  if (found !== undefined) return found;
  const name = revisions.map(strangerIn).find((one) => one !== "taskRegistry") ?? "taskRegistry";
  throw mismatchError(`the code at ${network.deployment[name]} is no ${name} that this release knows`, name);
}

async function checkRegistryCode({ client, network }: ChainAccess, name: RegistryName): Promise<void> {
  const address = network.deployment[name];
  const { hash, immutables } = REGISTRIES[name].fingerprint;
  if (address === undefined || hashOfCode((await client.getCode({ address })) ?? "0x", immutables) === hash)
    return;
  throw mismatchError(`the code at ${address} is no ${name} that this release knows`, name);
}

/** A genuine registry that watched other nodes would miss this market's handovers. */
async function checkEndorsementRegistry(access: ChainAccess): Promise<void> {
  const { endorsementRegistry: address, nodeRegistry } = access.network.deployment;
  if (address === undefined) return;
  await checkRegistryCode(access, "endorsementRegistry");
  const found = await access.client.readContract({
    address,
    abi: endorsementRegistryAbi,
    functionName: "nodes",
  });
  if (isAddressEqual(found, nodeRegistry)) return;
  throw mismatchError(
    `its endorsementRegistry has the nodeRegistry ${found}, and the file names ${nodeRegistry}`,
    "endorsementRegistry",
  );
}

async function checkContractReferences({ client, network: { deployment } }: ChainAccess): Promise<void> {
  const tasks = { address: deployment.taskRegistry, abi: taskRegistryAbi } as const;
  const nodes = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
  const escrow = { address: deployment.paymentEscrow, abi: paymentEscrowAbi } as const;
  const links = [
    ["taskRegistry", "nodeRegistry", client.readContract({ ...tasks, functionName: "nodes" })],
    ["taskRegistry", "paymentEscrow", client.readContract({ ...tasks, functionName: "escrow" })],
    ["nodeRegistry", "taskRegistry", client.readContract({ ...nodes, functionName: "taskRegistry" })],
    ["paymentEscrow", "taskRegistry", client.readContract({ ...escrow, functionName: "taskRegistry" })],
    ["paymentEscrow", "token", client.readContract({ ...escrow, functionName: "token" })],
  ] as const;
  const found = await Promise.all(links.map(([, , read]) => read));
  for (const [at, [from, to]] of links.entries())
    if (!isAddressEqual(found[at] ?? "0x", deployment[to]))
      throw mismatchError(`its ${from} has the ${to} ${found[at]}, and the file names ${deployment[to]}`, to);
}

/** Checks that Dekuper's creation code deployed the contracts. Returns false if the RPC has pruned that block. */
async function checkCreation(
  { client, network: { deployment } }: ChainAccess,
  known: KnownRevision,
): Promise<boolean> {
  const code = await readCreationCode(client, deployment.taskRegistry, deployment.deploymentBlock);
  if (code === "pruned") return false;
  if (code !== "absent" && hashOfCode(code.slice(0, -CONSTRUCTOR_ARGS_LENGTH) as Hex) === known.creation)
    return true;
  throw mismatchError(
    `Dekuper's own code did not create its contracts in block ${deployment.deploymentBlock}`,
    "deploymentBlock",
  );
}

/** Like `checkCreation`, for an optional registry. Another constructor could have preset allowances or endorsements. */
async function checkRegistryCreation(
  { client, network: { deployment } }: ChainAccess,
  name: RegistryName,
): Promise<boolean> {
  const [address, named] = [deployment[name], deployment[`${name}Block`]];
  if (address === undefined) return true;
  const { title, creation, argsLength } = REGISTRIES[name];
  const block = named ?? (await findFirstBlockWith(client, address, deployment.deploymentBlock));
  const code = await readCreationCode(client, address, block);
  if (code === "pruned" || (code === "absent" && named === undefined)) return false;
  if (code !== "absent" && hashOfCode(code.slice(0, code.length - argsLength) as Hex) === creation)
    return true;
  throw mismatchError(`Dekuper's own code did not create its ${title} in block ${block}`, name);
}

function mismatchError(words: string, key: string): DekuperError {
  return new DekuperError("NETWORK_MISMATCH", `The network file does not match the chain: ${words}.`, {
    details: { key },
    hint: "Deposit nothing there. Ask the founder for the right file, or upgrade Dekuper if the market is newer.",
  });
}
