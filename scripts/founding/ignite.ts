import { join } from "node:path";
import { DekuperError, type Deployment, deploymentSchema, TOKEN_DECIMALS } from "@dekuper/protocol";
import { listTransactions } from "@nomicfoundation/ignition-core";
import type { HardhatRuntimeEnvironment } from "hardhat/types/hre";
import { areContractsCompiled } from "../../devnet/market/src/artifacts.ts";
import { marketModule } from "../../ignition/modules/Market.ts";

/** What a market is made of. It never changes afterwards. */
export interface MarketTerms {
  /** As `marketModule` takes it. */
  readonly token?: string | undefined;
  readonly feeRecipient?: string | undefined;
  /** Hundredths of a percent. */
  readonly feeBps?: number | undefined;
}

export interface Ignition extends MarketTerms {
  /** Names the journal. A second deployment with the same id goes on where the first one ended. */
  readonly deploymentId: string;
  /** True for a chain that may mine no block without a transaction. */
  readonly isQuiet: boolean;
  /** What the user calls the token's setting, for errors. */
  readonly tokenSetting: string;
}

/** Returns the folder of a deployment's journal. */
export const journalOf = (hre: HardhatRuntimeEnvironment, deploymentId: string): string =>
  join(hre.config.paths.ignition, "deployments", deploymentId);

/** Deploys a market with the Ignition module, on the environment's network. */
export async function ignite(hre: HardhatRuntimeEnvironment, wish: Ignition): Promise<Deployment> {
  const { token, feeRecipient, feeBps, deploymentId } = wish;
  await build(hre);
  const { ethers, ignition } = await hre.network.create();
  if (token?.startsWith("0x")) {
    const decimals = await (await ethers.getContractAt("DemoDollar", token))
      .decimals()
      .catch(() => undefined);
    const found = decimals === undefined ? "is not a token" : `has ${decimals}`;
    if (decimals !== BigInt(TOKEN_DECIMALS))
      throw new DekuperError(
        "USAGE",
        `${wish.tokenSetting} must be a token with ${TOKEN_DECIMALS} decimals, but ${token} ${found}.`,
      );
  }
  const contracts = await ignition.deploy(marketModule(token), {
    deploymentId,
    parameters: {
      Market: { ...(feeRecipient && { feeRecipient }), ...(feeBps !== undefined && { feeBps }) },
    },
    config: wish.isQuiet ? { requiredConfirmations: 1, blockPollingInterval: 50 } : {},
  });
  const taskRegistry = await contracts.taskRegistry.getAddress();
  const transactions = await listTransactions(journalOf(hre, deploymentId), undefined as never);
  // After a higher fee, there are several transactions for the same contract. One is mined.
  const hashes = transactions.filter(({ address }) => address === taskRegistry).map(({ txHash }) => txHash);
  // Only the receipt surely has the rollup's own block number.
  const receipts = await Promise.all(hashes.map((hash) => ethers.provider.getTransactionReceipt(hash)));
  const receipt = receipts.find((found) => found !== null);
  return deploymentSchema.parse({
    chainId: Number((await ethers.provider.getNetwork()).chainId),
    nodeRegistry: await contracts.nodeRegistry.getAddress(),
    taskRegistry,
    paymentEscrow: await contracts.paymentEscrow.getAddress(),
    token: await contracts.token.getAddress(),
    deploymentBlock: receipt?.blockNumber,
    deploymentBlockHash: receipt?.blockHash,
  });
}

/** Compiles if a source is newer than its artifact. Several deployments at a time must not all write the compiler's cache. */
export async function build(hre: HardhatRuntimeEnvironment): Promise<void> {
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
