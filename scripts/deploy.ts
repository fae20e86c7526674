/**
 * Deploys the market and prints its addresses as one line of JSON: the `deployment` of a network file. It cannot resume;
 * `npm run deploy` founds a whole market.
 *
 *   npx hardhat run --no-compile scripts/deploy.ts --network external
 *
 * Environment: DEKUPER_RPC_URL and DEKUPER_DEPLOYER_KEY are required. DEKUPER_TOKEN is the address of the payment token;
 * without it the script deploys a worthless demo token. DEKUPER_FEE_RECIPIENT (default: the deployer) receives the fee, and
 * DEKUPER_FEE_BPS (default: 100) is the fee in hundredths of a percent.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import hre from "hardhat";
import { ignite } from "./founding/ignite.ts";

const { DEKUPER_TOKEN: token, DEKUPER_FEE_RECIPIENT: feeRecipient, DEKUPER_FEE_BPS: fee } = process.env;
const { provider } = await hre.network.create();
const [founder = ""] = (await provider.request({ method: "eth_accounts" })) as string[];
const folder = await mkdtemp(join(tmpdir(), "dekuper-deploy-"));
try {
  const terms = { token, feeRecipient, feeBps: fee ? Number(fee) : undefined };
  // A chain with a demo token is a test chain.
  const options = {
    ...terms,
    provider,
    founder,
    folder,
    isQuiet: token === undefined,
    tokenSetting: "DEKUPER_TOKEN",
  };
  process.stdout.write(`${JSON.stringify(await ignite(options))}\n`);
} finally {
  await rm(folder, { recursive: true, force: true });
}
