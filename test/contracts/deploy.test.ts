import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { deploymentSchema } from "@dekuper/protocol";
import { expect } from "chai";
import hre from "hardhat";
import { deployer, ethers } from "./chain.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));

describe("scripts/deploy.ts", function () {
  this.timeout(120_000);
  let server: Awaited<ReturnType<typeof hre.network.createServer>>;
  let chain: InstanceType<typeof ethers.JsonRpcProvider>;
  let rpcUrl: string;

  before(async () => {
    server = await hre.network.createServer("local", "127.0.0.1");
    rpcUrl = `http://127.0.0.1:${(await server.listen()).port}`;
    chain = new ethers.JsonRpcProvider(rpcUrl);
  });
  after(async () => {
    chain.destroy();
    await server.close();
  });

  /** Runs the script against this chain and returns what it prints. */
  const deploy = async (environment: Readonly<Record<string, string>>): Promise<string> => {
    const args = ["run", "--no-compile", "scripts/deploy.ts", "--network", "external"];
    const key = { DEKUPER_RPC_URL: rpcUrl, DEKUPER_DEPLOYER_KEY: deployer.privateKey };
    const env = { ...process.env, ...key, ...environment };
    return (await promisify(execFile)("node_modules/.bin/hardhat", args, { cwd: root, env })).stdout;
  };

  it("prints the market's addresses with the block that has its contracts", async () => {
    const deployment = deploymentSchema.parse(JSON.parse(await deploy({ DEKUPER_FEE_BPS: "250" })));
    const { taskRegistry, deploymentBlock, deploymentBlockHash } = deployment;
    expect((await chain.getBlock(deploymentBlock))?.hash).to.equal(deploymentBlockHash);
    expect(await chain.getCode(taskRegistry, deploymentBlock - 1)).to.equal("0x");
    for (const name of ["allowanceRegistry", "endorsementRegistry"] as const) {
      const [address = "", block = 0] = [deployment[name], deployment[`${name}Block`]];
      expect(await chain.getCode(address, block - 1)).to.equal("0x");
      expect(await chain.getCode(address, block)).not.to.equal("0x");
    }
    const tasks = await ethers.getContractAt("TaskRegistry", taskRegistry);
    const market = tasks.connect(chain) as typeof tasks;
    expect(await market.feeBps()).to.equal(250);
    expect(await market.feeRecipient()).to.equal(deployer.address);
    expect([await market.nodes(), await market.escrow()]).to.deep.equal([
      deployment.nodeRegistry,
      deployment.paymentEscrow,
    ]);
  });

  it("refuses a token without 6 decimals and names it", async () => {
    const factory = await ethers.getContractFactory("ManyDecimalsToken", deployer.connect(chain));
    const token = await (await (await factory.deploy()).waitForDeployment()).getAddress();
    const failure = await deploy({ DEKUPER_TOKEN: token }).catch(String);
    expect(failure).to.include(`DEKUPER_TOKEN must be a token with 6 decimals, but ${token} has 18.`);
  });
});
