import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { markdownTable, type Report } from "./report.ts";

/** Measures the gas of each call of a lease's life, with one claim, on a simulated chain. */
export async function measureGas(): Promise<Report> {
  const cwd = fileURLToPath(new URL("..", import.meta.url));
  execFileSync("node_modules/.bin/hardhat", ["compile"], { cwd, stdio: ["ignore", 2, 2] });
  const { measureLife } = await import("../test/contracts/gas.ts");
  const figures = await measureLife();
  const rows = [
    ...Object.entries(figures.steps).map(([call, gas]) => [`\`${call}\``, gas] as const),
    ["a life with one claim", figures.life] as const,
    ["more, once, if its claims name checkpoints", figures.checkpoint] as const,
  ];
  const table = markdownTable(
    ["", "gas"],
    rows.map(([what, gas]) => [what, gas.toLocaleString("en")]),
  );
  const method =
    "Measured in the second life of the same accounts. The first one also pays for fresh storage.";
  return { figures, section: { title: "Gas", table, method } };
}
