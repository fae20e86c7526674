import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Rules } from "../devnet/market/src/geth.ts";
import { deployMarket } from "../packages/client/test/chain.ts";
import { startChain } from "../test/chain/public-chain.ts";
import { readReceipts } from "../test/chain/receipts.ts";
import { cleanedUp } from "./clean-up.ts";
import { compileContracts } from "./contracts.ts";
import { markdownTable, type Report } from "./report.ts";

type Figures = Awaited<ReturnType<typeof measureUnder>>;

const ROWS: Readonly<Record<string, (figures: Figures) => number>> = {
  "`createTask`": ({ steps }) => steps.createTask,
  "`claim`": ({ steps }) => steps.claim,
  "`complete`": ({ steps }) => steps.complete,
  "`stop`": ({ steps }) => steps.stop,
  "a whole lease with one claim": ({ life }) => life,
  "one-time extra if its claims name checkpoints": ({ checkpoint }) => checkpoint,
  "the market's first `createTask`": ({ first }) => first.createTask,
  "the market's first `complete`": ({ first }) => first.complete,
  "the first deposit, with gas money for a new account": ({ first }) => first.deposit,
  "the first `register`": ({ first }) => first.register,
  "the three contracts, in one transaction": ({ founding }) => founding,
};

/** Measures the gas of each call of a market, on geth, under the rules before Amsterdam and under Amsterdam's. */
export async function measureGas(): Promise<Report> {
  await compileContracts();
  const cwd = fileURLToPath(new URL("..", import.meta.url));
  execFileSync("node_modules/.bin/hardhat", ["compile"], { cwd, stdio: ["ignore", 2, 2] });
  const [osaka, amsterdam] = [await measureUnder("osaka"), await measureUnder("amsterdam")];
  const table = markdownTable(
    ["", "Osaka", "Amsterdam"],
    Object.entries(ROWS).map(([what, of]) => [
      what,
      ...[osaka, amsterdam].map((one) => of(one).toLocaleString("en")),
    ]),
  );
  const method =
    "The figures come from geth's receipts under each fork's rules. Amsterdam, active on Sepolia since October 2026, charges more for new state. The first six rows are for a second lease between the same accounts. The token imitates USDC, and the market takes a fee. A rollup's L1 fee is extra.";
  return { figures: { ...osaka, amsterdam }, section: { title: "Gas", table, method } };
}

async function measureUnder(rules: Rules) {
  await using ends = await cleanedUp(async () => new AsyncDisposableStack());
  const hooks = { after: (end: () => unknown) => ends.defer(async () => void (await end())) };
  const { rpcUrl } = await startChain(hooks as never, { rules });
  const { later, first, stop, deposit, register, ...used } = await readReceipts(
    await deployMarket(rpcUrl, "test/UsdcLike"),
  );
  return {
    steps: numbersOf({ ...later, stop }),
    first: numbersOf({ ...first, deposit, register }),
    life: Number(later.createTask + later.claim + later.complete),
    checkpoint: Number(used.checkpoint),
    founding: Number(used.founding),
  };
}

function numbersOf<Key extends string>(gas: Record<Key, bigint>): Record<Key, number> {
  return Object.fromEntries(Object.entries(gas).map(([key, value]) => [key, Number(value)])) as Record<
    Key,
    number
  >;
}
