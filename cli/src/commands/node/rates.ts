import type { OracleConfig } from "@dekuper/node";
import { DekuperError, isDekuperError, parseAmount, TOKEN_DECIMALS } from "@dekuper/protocol";
import { formatUnits } from "viem";

/** Parses an hourly price in tokens, such as `2.00`, into base units. `flag` is the option to name in errors. */
export function readRate(text: string, flag: string): bigint {
  try {
    return parseAmount(text, { symbol: "", decimals: TOKEN_DECIMALS });
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    // Only a number's own fault is named, because a node's settings do not know the token's symbol.
    const expected = /^\d+[.,]\d+$/.test(text) ? error.details.expected : "a price such as 2.00";
    throw new DekuperError("UNIT_INVALID", `${flag}: got ${JSON.stringify(text)}, expected ${expected}.`, {
      details: { got: text },
    });
  }
}

type PriceList = OracleConfig["rates"];

const rateToDecimal = (rate: bigint): string => formatUnits(rate, TOKEN_DECIMALS);

export function describeRates({ gpuHour, vCpuHour, gpus = {} }: PriceList): string {
  const models = Object.entries(gpus).map(([model, rate]) => `${rateToDecimal(rate)} an hour for ${model}`);
  const others = models.length === 0 ? "a GPU hour" : "for other GPUs";
  const all = [
    ...models,
    ...(models.length > 0 && gpuHour === 0n ? [] : [`${rateToDecimal(gpuHour)} ${others}`]),
  ];
  return `${all.join(", ")} and ${rateToDecimal(vCpuHour)} a vCPU hour`;
}
