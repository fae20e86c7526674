import { existsSync, globSync } from "node:fs";
import { basename, join } from "node:path";
import type { RecordFormat } from "@dekuper/client/internal";
import { readRecord, writeRecord } from "@dekuper/client/node/internal";

/** The name of this machine's local market. */
export const LOCAL = "local";

const CHOICE: RecordFormat<{ readonly name: string }> = {
  name: "choice of the market",
  version: 1,
  fields: { name: "string" },
};

const choiceFile = (stateDir: string) => join(stateDir, "market.json");

/** Returns the path of a market's network file in the state folder. */
export function networkFileOf(stateDir: string, name: string): string {
  return name === LOCAL ? join(stateDir, "network.json") : join(stateDir, "networks", `${name}.json`);
}

/** Returns the names of the markets that this machine has joined, including `local` if a local market exists. */
export function knownMarkets(stateDir: string): string[] {
  const joined = globSync("networks/*.json", { cwd: stateDir }).map((file) => basename(file, ".json"));
  return [...(existsSync(networkFileOf(stateDir, LOCAL)) ? [LOCAL] : []), ...joined.sort()];
}

/** Returns the name of the default market, or undefined if the user has never chosen one. */
export function usedMarket(stateDir: string): string | undefined {
  return readRecord(CHOICE, choiceFile(stateDir))?.name;
}

export function useMarket(stateDir: string, name: string): void {
  writeRecord(CHOICE, choiceFile(stateDir), { name });
}
