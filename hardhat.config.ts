import { createRequire } from "node:module";
import ethers from "@nomicfoundation/hardhat-ethers";
import chaiMatchers from "@nomicfoundation/hardhat-ethers-chai-matchers";
import ignition from "@nomicfoundation/hardhat-ignition-ethers";
import mocha from "@nomicfoundation/hardhat-mocha";
import networkHelpers from "@nomicfoundation/hardhat-network-helpers";
import typechain from "@nomicfoundation/hardhat-typechain";
import { configVariable, defineConfig } from "hardhat/config";

/** One compiler setting for tests, local networks and production: the tested code is the deployed code. */
const compiler = {
  version: "0.8.39",
  // The compiler of the npm package `solc`, so that nothing is downloaded.
  path: createRequire(import.meta.url).resolve("solc/soljson.js"),
  settings: {
    // Transient storage (the reentrancy guard) needs cancun. Rollups support later versions late.
    evmVersion: "cancun",
    optimizer: { enabled: true, runs: 10_000 },
  },
};

/** `scripts/invariants.ts` sets these to test longer, with another seed each time. */
const invariant = {
  runs: Number(process.env.DEKUPER_INVARIANT_RUNS ?? 50),
  depth: Number(process.env.DEKUPER_INVARIANT_DEPTH ?? 200),
  failOnRevert: true,
};

export default defineConfig({
  plugins: [ethers, chaiMatchers, ignition, mocha, networkHelpers, typechain],
  solidity: {
    profiles: { default: compiler, production: compiler },
    // A deployment does not wait for the Solidity tests to compile.
    splitTestsCompilation: true,
  },
  test: { solidity: { fuzz: { seed: process.env.DEKUPER_FUZZ_SEED ?? "0xdecade" }, invariant } },
  paths: { tests: { mocha: "test/contracts" } },
  networks: {
    /** `npx hardhat node --network local`: a local chain that mines each transaction at once. */
    local: { type: "edr-simulated", chainType: "l1", chainId: 31337 },
    /** The chain behind DEKUPER_RPC_URL, for `scripts/deploy.ts`. */
    external: {
      type: "http",
      chainType: "l1",
      url: configVariable("DEKUPER_RPC_URL"),
      accounts: [configVariable("DEKUPER_DEPLOYER_KEY")],
    },
  },
});
