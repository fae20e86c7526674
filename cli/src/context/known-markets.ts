import { existsSync, globSync } from "node:fs";
import { basename, join } from "node:path";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { readRecord, writeRecord } from "@dekuper/client/node/internal/storage";

/** The name of this machine's local market. */
export const LOCAL_MARKET_NAME = "local";

const DEFAULT_MARKET_FILE_FORMAT: RecordFormat<{ readonly name: string }> = {
  name: "choice of the market",
  version: 1,
  fields: { name: "string" },
};

const defaultMarketFile = (stateDir: string) => join(stateDir, "market.json");

/** Returns the path of a market's network file in the state folder. */
export function networkFileOf(stateDir: string, name: string): string {
  return name === LOCAL_MARKET_NAME
    ? join(stateDir, "network.json")
    : join(stateDir, "networks", `${name}.json`);
}

/** Returns the names of the markets that this machine has joined, including `local` if a local market exists. */
export function knownMarkets(stateDir: string): string[] {
  const joined = globSync("networks/*.json", { cwd: stateDir }).map((file) => basename(file, ".json"));
  return [
    ...(existsSync(networkFileOf(stateDir, LOCAL_MARKET_NAME)) ? [LOCAL_MARKET_NAME] : []),
    ...joined.sort(),
  ];
}

/** Returns the name of the default market, or undefined if the user has never chosen one. */
export function readDefaultMarket(stateDir: string): string | undefined {
  return readRecord(DEFAULT_MARKET_FILE_FORMAT, defaultMarketFile(stateDir))?.name;
}

export function setDefaultMarket(stateDir: string, name: string): void {
  writeRecord(DEFAULT_MARKET_FILE_FORMAT, defaultMarketFile(stateDir), { name });
}
