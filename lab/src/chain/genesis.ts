import { randomInt } from "node:crypto";
import { type Address, parseEther, toHex } from "viem";

export const BLOCK_GAS = 60_000_000;

/** The base fee at which an idle chain settles, in wei. */
const LOWEST_BASE_FEE = 7;
const FORKS_BY_BLOCK =
  "homestead eip150 eip155 eip158 byzantium constantinople petersburg istanbul berlin london";
const FORKS_BY_TIME = "shanghai cancun prague osaka";
/** The validators' request queues (EIP-7002, EIP-7251) must have code. There are no validators, so it is one STOP. */
const REQUEST_QUEUES = [
  "0x00000961ef480eb55e80d19ad83579a64c007002",
  "0x0000bbddc7ce488642fb579f8b00f3a590007251",
];

/**
 * Returns the genesis of a new chain under Osaka's rules, in which only the founder has coin. Its random id keeps
 * signatures from being valid elsewhere. It omits the contracts of EIP-4788 and EIP-2935, which write state in every block.
 */
export function newGenesis(founder: Address): object {
  const fromStart = (forks: string, unit: string) =>
    Object.fromEntries(forks.split(" ").map((fork) => [fork + unit, 0]));
  return {
    config: {
      chainId: randomInt(10 ** 11, 10 ** 12),
      ...fromStart(FORKS_BY_BLOCK, "Block"),
      ...fromStart(FORKS_BY_TIME, "Time"),
      terminalTotalDifficulty: 0,
      blobSchedule: {
        cancun: { target: 3, max: 6, baseFeeUpdateFraction: 3_338_477 },
        prague: { target: 6, max: 9, baseFeeUpdateFraction: 5_007_716 },
      },
    },
    difficulty: "0x0",
    gasLimit: toHex(BLOCK_GAS),
    baseFeePerGas: toHex(LOWEST_BASE_FEE),
    alloc: {
      ...Object.fromEntries(REQUEST_QUEUES.map((address) => [address, { balance: "0x0", code: "0x00" }])),
      [founder]: { balance: toHex(parseEther("1000000000000")) },
    },
  };
}
