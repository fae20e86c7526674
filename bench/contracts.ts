import { join } from "node:path";
import { areContractsCompiled } from "../devnet/market/src/artifacts.ts";
import { repositoryRoot, runNode } from "../packages/provision/src/checkout.ts";

/** For benches that deploy the compiler's artifacts, which a local market does not need. */
export async function compileContracts(): Promise<void> {
  if (areContractsCompiled(repositoryRoot)) return;
  const args = [join(repositoryRoot, "node_modules/.bin/hardhat"), "build", "--no-tests"];
  await runNode("The contracts could not be compiled", args, {
    env: { HARDHAT_DISABLE_TELEMETRY_PROMPT: "true" },
  });
}
