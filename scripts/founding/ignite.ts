import {
  DekuperError,
  type Deployment,
  demoDollarAbi,
  deploymentSchema,
  rpcFaultOf,
  TOKEN_DECIMALS,
} from "@dekuper/protocol";
import {
  errorDeploymentResultToExceptionMessage,
  HardhatArtifactResolver,
} from "@nomicfoundation/hardhat-ignition/helpers";
import {
  DeploymentResultType,
  deploy,
  type EIP1193Provider,
  listTransactions,
  type SuccessfulDeploymentResult,
} from "@nomicfoundation/ignition-core";
import hre from "hardhat";
import { type Address, createPublicClient, custom, getAddress, type Hex, type PublicClient } from "viem";
import { areContractsCompiled } from "../../devnet/market/src/artifacts.ts";
import allowancesModule from "../../ignition/modules/Allowances.ts";
import endorsementsModule from "../../ignition/modules/Endorsements.ts";
import { marketModule } from "../../ignition/modules/Market.ts";

/** What a market is made of. Only the fee's recipient can change afterwards. */
export interface MarketTerms {
  /** As `marketModule` takes it. */
  readonly token?: string | undefined;
  readonly feeRecipient?: string | undefined;
  /** Hundredths of a percent. */
  readonly feeBps?: number | undefined;
}

export interface Ignition extends MarketTerms {
  /** Signs for `founder`. */
  readonly provider: EIP1193Provider;
  readonly founder: string;
  /** Holds the journal. A second deployment in the same folder goes on where the first one ended. */
  readonly folder: string;
  /** True for a chain that may mine no block without a transaction. */
  readonly isQuiet: boolean;
  /** What the user calls the token's setting, for errors. */
  readonly tokenSetting: string;
}

/** Deploys a market with the Ignition module. */
export async function ignite(options: Ignition): Promise<Deployment> {
  const { token, feeRecipient, feeBps, provider } = options;
  const client = createPublicClient({ transport: custom(provider, { retryCount: 0 }) });
  if (token?.startsWith("0x")) await checkToken(client, token as Address, options.tokenSetting);
  const result = await deployModule(options, {
    ignitionModule: marketModule(token),
    deploymentParameters: {
      Market: { ...(feeRecipient && { feeRecipient }), ...(feeBps !== undefined && { feeBps }) },
    },
  });
  const addressOf = (name: string) => result.contracts[`Market#${name}`]?.address;
  const taskRegistry = addressOf("TaskRegistry");
  const allowanceRegistry = addressOf("AllowanceRegistry");
  const endorsementRegistry = addressOf("EndorsementRegistry");
  const block = await creationBlockOf(options, taskRegistry);
  return deploymentSchema.parse({
    chainId: await client.getChainId(),
    nodeRegistry: addressOf("NodeRegistry"),
    taskRegistry,
    paymentEscrow: addressOf("PaymentEscrow"),
    token: addressOf("Token") ?? addressOf(token ?? "DemoDollar"),
    allowanceRegistry,
    allowanceRegistryBlock: (await creationBlockOf(options, allowanceRegistry)).number,
    endorsementRegistry,
    endorsementRegistryBlock: (await creationBlockOf(options, endorsementRegistry)).number,
    deploymentBlock: block.number,
    deploymentBlockHash: block.hash,
  });
}

async function creationBlockOf(
  { provider, folder }: Ignition,
  contract: string | undefined,
): Promise<{ number: number; hash: Hex }> {
  const client = createPublicClient({ transport: custom(provider, { retryCount: 0 }) });
  const transactions = await listTransactions(folder, new HardhatArtifactResolver(hre.artifacts));
  // After a higher fee, there are several transactions for the same contract. One is mined.
  const hashes = transactions
    .filter(({ address }) => address === contract)
    .map(({ txHash }) => txHash as Hex);
  // Only the receipt surely has the rollup's own block number.
  const receipts = await Promise.all(
    hashes.map((hash) => client.request({ method: "eth_getTransactionReceipt", params: [hash] })),
  );
  const receipt = receipts.find((found) => found !== null);
  if (receipt === undefined) throw new Error(`The RPC has no receipt for the creation of ${contract}.`);
  return { number: Number(receipt.blockNumber), hash: receipt.blockHash };
}

export type RegistryDeployment = Pick<
  Deployment,
  "allowanceRegistry" | "allowanceRegistryBlock" | "endorsementRegistry" | "endorsementRegistryBlock"
>;

/** Deploys an allowance registry for an existing market. */
export async function igniteAllowanceRegistry(run: Ignition): Promise<RegistryDeployment> {
  const { contracts } = await deployModule(run, {
    ignitionModule: allowancesModule,
    deploymentParameters: {},
  });
  const address = contracts["Allowances#AllowanceRegistry"]?.address ?? "";
  const { number } = await creationBlockOf(run, address);
  return { allowanceRegistry: getAddress(address), allowanceRegistryBlock: number };
}

/** Deploys an endorsement registry for an existing market. */
export async function igniteEndorsementRegistry(
  run: Ignition,
  nodeRegistry: Address,
): Promise<RegistryDeployment> {
  const { contracts } = await deployModule(run, {
    ignitionModule: endorsementsModule,
    deploymentParameters: { Endorsements: { nodeRegistry } },
  });
  const address = contracts["Endorsements#EndorsementRegistry"]?.address ?? "";
  const { number } = await creationBlockOf(run, address);
  return { endorsementRegistry: getAddress(address), endorsementRegistryBlock: number };
}

async function deployModule(
  { provider, founder, folder, isQuiet }: Ignition,
  module: Pick<Parameters<typeof deploy>[0], "ignitionModule" | "deploymentParameters">,
): Promise<SuccessfulDeploymentResult> {
  await build();
  const result = await deploy({
    ...module,
    provider,
    artifactResolver: new HardhatArtifactResolver(hre.artifacts),
    accounts: [founder],
    deploymentDir: folder,
    config: isQuiet ? { requiredConfirmations: 1, blockPollingInterval: 50 } : {},
  });
  if (result.type === DeploymentResultType.SUCCESSFUL_DEPLOYMENT) return result;
  throw new Error(errorDeploymentResultToExceptionMessage(result));
}

/** Fails with a clear error, where the contracts would only revert. */
async function checkToken(client: PublicClient, address: Address, setting: string): Promise<void> {
  const decimals = await client
    .readContract({ address, abi: demoDollarAbi, functionName: "decimals" })
    .catch((error) => {
      if ((rpcFaultOf(error) ?? "reverted") !== "reverted") throw error;
    });
  if (decimals === TOKEN_DECIMALS) return;
  const found = decimals === undefined ? "is not a token" : `has ${decimals}`;
  throw new DekuperError(
    "USAGE",
    `${setting} must be a token with ${TOKEN_DECIMALS} decimals, but ${address} ${found}.`,
  );
}

/** Compiles if a source is newer than its artifact. Several deployments at a time must not all write the compiler's cache. */
export async function build(): Promise<void> {
  if (areContractsCompiled(hre.config.paths.root)) return;
  const log = console.log;
  // The compiler's messages go to stderr: stdout is for the result.
  console.log = console.error;
  try {
    await hre.tasks.getTask("build").run({ quiet: true, noTests: true });
  } finally {
    console.log = log;
  }
}
