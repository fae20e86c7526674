import { existsSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Deployment } from "@dekuper/protocol";
import hre from "hardhat";
import { type Address, encodeAbiParameters, type Hex, parseAbiParameters } from "viem";
import type { MarketFacts } from "../../packages/client/src/chain/inspect.ts";

/** What a block explorer asks for, to verify one contract. */
export interface Verification {
  readonly address: Address;
  /** `source:name`. */
  readonly contract: string;
  readonly compiler: string;
  /** File with the compiler's standard JSON input. */
  readonly input: string;
  readonly constructorArguments: Hex;
}

/** Writes the sources and `contracts.json` into a folder. The fee's recipient must still be the first one. */
export async function writeVerification(
  folder: string,
  { taskRegistry, nodeRegistry, paymentEscrow, token }: Deployment,
  { feeRecipient, feeBps, issuer }: MarketFacts,
): Promise<void> {
  const encode = (types: string, values: readonly unknown[]) =>
    encodeAbiParameters(parseAbiParameters(types), values);
  const contracts = [
    ["TaskRegistry", taskRegistry, encode("address, address, uint256", [token, feeRecipient, feeBps])],
    ["NodeRegistry", nodeRegistry, "0x"],
    ["PaymentEscrow", paymentEscrow, encode("address", [token])],
    ...(issuer === undefined ? [] : [["Credits", token, "0x"] as const]),
  ] as const;
  await addVerification(folder, contracts);
}

/** Adds contracts to the folder, and keeps the others that it describes. */
export async function addVerification(
  folder: string,
  contracts: readonly (readonly [name: string, address: Address, constructorArguments: Hex])[],
): Promise<void> {
  await mkdir(folder, { recursive: true });
  const file = join(folder, "contracts.json");
  const before: Verification[] = existsSync(file) ? JSON.parse(await readFile(file, "utf8")) : [];
  const list = before.filter(({ contract }) => !contracts.some(([name]) => contract.endsWith(`:${name}`)));
  for (const [name, address, constructorArguments] of contracts) {
    const { buildInfoId = "", inputSourceName } = await hre.artifacts.readArtifact(name);
    const build = JSON.parse(
      await readFile((await hre.artifacts.getBuildInfoPath(buildInfoId)) ?? "", "utf8"),
    );
    const input = `${name}.input.json`;
    await writeFile(join(folder, input), JSON.stringify(build.input));
    const compiler = `v${build.solcLongVersion.replace(/(\+commit\.\w+).*/, "$1")}`;
    list.push({ address, contract: `${inputSourceName}:${name}`, compiler, input, constructorArguments });
  }
  await writeFile(file, `${JSON.stringify(list, null, 2)}\n`);
}
