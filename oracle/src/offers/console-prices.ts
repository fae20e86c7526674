/**
 * The prices that an owner has set in the app. The daemon cannot write Helm's values, so they are a file in the state
 * folder, together with the configured `rates` that they replaced. The latest change wins: they outlast restarts and
 * upgrades, and lapse when `rates` changes or remote control is turned off.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { type NodePrices, priceListSchema, tryParseJson } from "@dekuper/protocol";
import { z } from "zod";
import type { OracleConfig } from "../config/schema.ts";
import { writeStateFile } from "../storage/state-folder/state-file.ts";

type PriceSettings = Pick<OracleConfig, "stateDir" | "rates" | "remoteControl">;

const fileSchema = z.object({ rates: priceListSchema, replaced: priceListSchema });
const pathOf = ({ stateDir }: PriceSettings): string => join(stateDir, "prices.json");

/** Returns the console's prices, if they are in force under this configuration. */
export function readConsolePrices(config: PriceSettings): NodePrices | undefined {
  if (config.remoteControl !== true) return undefined;
  try {
    const stored = fileSchema.safeParse(tryParseJson(readFileSync(pathOf(config), "utf8"))).data;
    return stored && areEqual(stored.replaced, config.rates) ? stored.rates : undefined;
  } catch (error) {
    // An account that may not enter the state folder can still change the configuration.
    if (["ENOENT", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}

/** Overrides the configured prices, or returns to them if `rates` is undefined. */
export function writeConsolePrices(config: PriceSettings, rates: NodePrices | undefined): void {
  const isOverride = rates !== undefined && !areEqual(rates, config.rates);
  writeStateFile(
    pathOf(config),
    isOverride ? z.encode(fileSchema, { rates, replaced: config.rates }) : undefined,
  );
}

function areEqual(one: NodePrices, other: NodePrices): boolean {
  return isDeepStrictEqual({ ...one, gpus: one.gpus ?? {} }, { ...other, gpus: other.gpus ?? {} });
}
