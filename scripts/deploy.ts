/**
 * Deploys the market and prints its addresses as one line of JSON: the `deployment` of a network file.
 *
 *   npx hardhat run --no-compile scripts/deploy.ts --network external
 *
 * Environment: DEKUPER_RPC_URL and DEKUPER_DEPLOYER_KEY are required. DEKUPER_TOKEN is the address of the payment token;
 * without it the script deploys a worthless demo token. DEKUPER_FEE_RECIPIENT (default: the deployer) receives the fee, and
 * DEKUPER_FEE_BPS (default: 100) is the fee in hundredths of a percent.
 */
import { randomUUID } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { type Deployment, deploymentSchema, TOKEN_DECIMALS } from "@dekuper/protocol";
import { listTransactions } from "@nomicfoundation/ignition-core";
import hre from "hardhat";
import { areContractsCompiled } from "../devnet/market/src/artifacts.ts";
import { marketModule } from "../ignition/modules/Market.ts";

const { DEKUPER_TOKEN: token, DEKUPER_FEE_RECIPIENT: feeRecipient, DEKUPER_FEE_BPS: feeBps } = process.env;

/** Compiles if a source is newer than its artifact. Several deployments at a time must not all write the compiler's cache. */
async function build(): Promise<void> {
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

await build();
const { ethers, ignition } = await hre.network.create();

/** Fails with a clear error, where the contracts would only revert. */
async function checkToken(address: string): Promise<void> {
  const contract = await ethers.getContractAt("DemoDollar", address);
  const decimals = await contract.decimals().catch(() => undefined);
  if (decimals === BigInt(TOKEN_DECIMALS)) return;
  const found = decimals === undefined ? "is not a token" : `has ${decimals}`;
  throw new Error(`DEKUPER_TOKEN must be a token with ${TOKEN_DECIMALS} decimals, but ${address} ${found}.`);
}

async function deploy(): Promise<Deployment> {
  const deploymentId = `market-${randomUUID()}`;
  const journal = join(hre.config.paths.ignition, "deployments", deploymentId);
  try {
    const contracts = await ignition.deploy(marketModule(token), {
      deploymentId,
      parameters: {
        Market: { ...(feeRecipient && { feeRecipient }), ...(feeBps && { feeBps: Number(feeBps) }) },
      },
      // A chain with a demo token is a test chain, which may mine no block without a transaction.
      config: token === undefined ? { requiredConfirmations: 1, blockPollingInterval: 50 } : {},
    });
    const taskRegistry = await contracts.taskRegistry.getAddress();
    const transactions = await listTransactions(journal, undefined as never);
    const hash = transactions.find(({ address }) => address === taskRegistry)?.txHash ?? "";
    // Only the receipt surely has the rollup's own block number.
    const receipt = await ethers.provider.getTransactionReceipt(hash);
    return deploymentSchema.parse({
      chainId: Number((await ethers.provider.getNetwork()).chainId),
      nodeRegistry: await contracts.nodeRegistry.getAddress(),
      taskRegistry,
      paymentEscrow: await contracts.paymentEscrow.getAddress(),
      token: await contracts.token.getAddress(),
      deploymentBlock: receipt?.blockNumber,
      deploymentBlockHash: receipt?.blockHash,
    });
  } finally {
    await rm(journal, { recursive: true, force: true });
  }
}

if (token !== undefined) await checkToken(token);
process.stdout.write(`${JSON.stringify(await deploy())}\n`);
