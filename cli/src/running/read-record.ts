import { readFileSync } from "node:fs";

/** Reads a JSON file that this program wrote. Returns undefined if it is missing or damaged. */
export function readRecord<Value>(file: string): Value | undefined {
  try {
    return JSON.parse(readFileSync(file, "utf8")) as Value;
  } catch {
    return undefined;
  }
}
