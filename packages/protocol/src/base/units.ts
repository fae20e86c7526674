/**
 * Parses and formats the quantities that users write: sizes, durations, counts and amounts of money. The parsers accept
 * the spellings of other tools, such as Kubernetes and Slurm, and throw `UNIT_INVALID` for anything that they cannot read.
 */

import { formatUnits, parseUnits } from "viem";
import { MAX_LEASES } from "../chain/order.ts";
import { DekuperError } from "./errors.ts";

/** Maximum number of workers of a task. */
export const MAX_WORKERS = 512;

const SECONDS_PER_UNIT: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 };
const SIZE_UNIT_LETTERS = "kmgt";
const SIZE_PATTERN = /^(\d+(?:\.\d+)?)\s*([kmgt])i?(?:b|bytes?)?\s*(?:\+|\.\.)?$/i;
const DURATION_TERM_PATTERN =
  /(\d+(?:\.\d+)?)\s*(s|m|h|d|w|secs?|seconds?|mins?|minutes?|hrs?|hours?|days?|weeks?)(?![a-z])/gi;
/** Slurm's `days-hours:minutes:seconds`. */
const SLURM_DURATION_PATTERN = /^(?:(\d+)-)?(\d+):(\d\d):(\d\d)$/;
/** Matches an amount of money: an optional `$`, the number, and an optional currency symbol. */
export const AMOUNT =
  /^(\$)?\s*(\d+(?:,\d\d?)?|0?,\d+|(?:\d*|\d{1,3}(?:,\d{3})+)\.\d+)\s*(\$|[A-Za-z][A-Za-z0-9.]*)?$/;
/** A number without a unit that is at least this large must be bytes. */
const MIN_UNITLESS_BYTES = 1e8;
/** Maximum length of a quantity, in characters. */
const MAX_QUANTITY_LENGTH = 100;

/** Parses a size such as `64Gi`, `64GB` or `64g` into MiB, rounded up. See `parseBytes`. */
export function parseMiB(text: string): number {
  return Math.ceil(parseBytes(text) / 2 ** 20);
}

/**
 * Parses a size such as `500Mi`, `500MB` or `500m` into bytes. Every unit is a power of 1024, so that a task never gets
 * less than it asked for. A trailing `+` is ignored. A number without a unit is rejected, unless it is so large that it
 * must be bytes.
 */
export function parseBytes(text: string): number {
  const got = text.trim();
  const [, digits, unit = ""] = (got.length <= MAX_QUANTITY_LENGTH && SIZE_PATTERN.exec(got)) || [];
  const isCounted = isUnitlessNumber(got) && Number(got) >= MIN_UNITLESS_BYTES;
  const bytes = isCounted
    ? Number(got)
    : Math.ceil(Number(digits) * 1024 ** (SIZE_UNIT_LETTERS.indexOf(unit.toLowerCase()) + 1));
  if (Number.isSafeInteger(bytes) && bytes > 0) return bytes;
  throw unreadable(text, isUnitlessNumber(got) ? `a unit, such as ${got}Gi` : "a size such as 500Mi or 64Gi");
}

/** Parses a duration such as `90m`, `1h30m`, `1.5 hours`, `1 day` or `12:30:00` into seconds, rounded up. */
export function parseSeconds(text: string): number {
  const got = text.trim();
  const seconds =
    got.length > MAX_QUANTITY_LENGTH ? Number.NaN : (parseSlurmDuration(got) ?? parseDurationTerms(got));
  if (Number.isSafeInteger(seconds) && seconds > 0) return seconds;
  const isTime = isUnitlessNumber(got) && Number(got) > 0;
  throw unreadable(
    text,
    isTime ? `a unit: ${got}s, ${got}m or ${got}h` : "a duration such as 90s, 30m, 6h or 1h30m",
  );
}

/** Parses `4`, `0.5` or Kubernetes' `500m` into a whole number of vCPUs, rounded up. */
export function parseVCpus(text: string | number): number {
  const [, digits, milli] = /^(\d{1,7}(?:\.\d+)?)(m?)\+?$/.exec(String(text).trim()) ?? [];
  const count = Math.ceil(Number(digits) / (milli ? 1000 : 1));
  if (count >= 1 && count <= 4096) return count;
  throw unreadable(String(text), "a number of vCPUs from 1 to 4096, such as 4");
}

/** Parses `4` or `2-8` into the minimum and maximum number of workers. */
export function parseWorkers(text: string | number): { fewest: number; most: number } {
  const [, first, last = first] = /^(\d{1,9})(?:\s*-\s*(\d{1,9}))?$/.exec(String(text).trim()) ?? [];
  const [fewest, most] = [Number(first), Number(last)];
  if (fewest >= 1 && fewest <= most && most <= MAX_WORKERS) return { fewest, most };
  throw unreadable(String(text), `1 to ${MAX_WORKERS} workers, such as 4, or a range such as 2-8`);
}

/** Parses `2`, `2-8` or `any` into the minimum and maximum number of providers. `any` has no maximum. */
export function parseProviders(text: string | number): { fewest: number; most?: number } {
  const got = String(text).trim();
  if (/^any$/i.test(got)) return { fewest: 1 };
  const [, first, last = first] = /^(\d{1,9})(?:\s*-\s*(\d{1,9}))?$/.exec(got) ?? [];
  const [fewest, most] = [Number(first), Number(last)];
  if (fewest >= 1 && fewest <= most && most <= MAX_LEASES) return { fewest, most };
  throw unreadable(got, `1 to ${MAX_LEASES} providers, such as 2, a range such as 2-8, or any`);
}

/**
 * Parses `40 USDC` or `40.25` into the token's base units. A symbol, if given, must match the token. `$40` is accepted for
 * dollar tokens. So are `.5`, `12,5`, `0,125` and `1,234.50`, but not `1,234`, which means 1.234 in many countries.
 */
export function parseAmount(text: string | number, token: { symbol: string; decimals: number }): bigint {
  const [, sign, number, symbol = sign] = AMOUNT.exec(String(text).trim()) ?? [];
  if (number === undefined && /\d,\d/.test(String(text)))
    throw unreadable(String(text), "an amount without a comma, such as 1234 or 1.234");
  if (number === undefined || number.length > MAX_QUANTITY_LENGTH)
    throw unreadable(String(text), `an amount such as 40 ${token.symbol}`);
  const digits = number.replaceAll(",", number.includes(".") ? "" : ".");
  const isDollars = /^(\$|usd|dollars?)$/i.test(symbol ?? "") && /usd/i.test(token.symbol);
  if (symbol !== undefined && !isDollars && symbol.toLowerCase() !== token.symbol.toLowerCase())
    throw unreadable(String(text), `an amount in ${token.symbol}, this network's payment token`);
  if ((digits.split(".")[1]?.length ?? 0) > token.decimals)
    throw unreadable(String(text), `at most ${token.decimals} digits after the point`);
  return parseUnits(digits, token.decimals);
}

/** Formats an amount in token base units, such as `40.25 USDC`. */
export function formatAmount(amount: bigint, token: { symbol: string; decimals: number }): string {
  return `${formatUnits(amount, token.decimals)} ${token.symbol}`;
}

/** Formats a duration with its two largest units, such as `1h 30m`. */
export function formatSeconds(seconds: number): string {
  const whole = Math.max(0, Math.round(seconds));
  const parts = (
    [
      ["d", Math.floor(whole / 86_400)],
      ["h", Math.floor((whole % 86_400) / 3600)],
      ["m", Math.floor((whole % 3600) / 60)],
      ["s", whole % 60],
    ] as const
  ).filter(([, count]) => count > 0);
  return parts.length === 0
    ? "0s"
    : parts
        .slice(0, 2)
        .map(([unit, count]) => `${count}${unit}`)
        .join(" ");
}

/** Formats MiB as `64Gi` if that is a whole number of GiB, and otherwise as `1536Mi`. */
export function formatMiB(mib: number | bigint): string {
  const count = BigInt(mib);
  return count % 1024n === 0n && count > 0n ? `${count / 1024n}Gi` : `${count}Mi`;
}

function parseSlurmDuration(text: string): number | undefined {
  const match = SLURM_DURATION_PATTERN.exec(text);
  if (match === null) return undefined;
  const [days = 0, hours = 0, minutes = 0, seconds = 0] = match.slice(1).map((part) => Number(part ?? 0));
  return days * 86_400 + hours * 3600 + minutes * 60 + seconds;
}

/** Adds up terms such as `1h 30 min`, in seconds. Returns NaN if the text contains anything else. */
function parseDurationTerms(text: string): number {
  if (text.replace(DURATION_TERM_PATTERN, "").replace(/\band\b|[\s,]/gi, "") !== "") return Number.NaN;
  const parts = [...text.matchAll(DURATION_TERM_PATTERN)];
  const seconds = parts.map(
    ([, digits, unit = ""]) => Number(digits) * (SECONDS_PER_UNIT[unit.charAt(0).toLowerCase()] ?? 0),
  );
  return Math.ceil(seconds.reduce((sum, part) => sum + part, 0));
}

const isUnitlessNumber = (text: string) => /^\d+(\.\d+)?$/.test(text);

/** The error for an unreadable quantity. `expected` completes "expected ...". */
export function unreadable(got: string, expected: string): DekuperError {
  return new DekuperError("UNIT_INVALID", `Got ${JSON.stringify(got)}, expected ${expected}.`, {
    details: { got, expected },
  });
}

/** Formats a byte count for display, such as `1.4 MiB`. */
export function formatBytes(bytes: bigint | number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = units.findLastIndex((_, at) => at === 0 || bytes >= 1024 ** at);
  return `${(Number(bytes) / 1024 ** power).toFixed(power === 0 ? 0 : 1)} ${units[power]}`;
}
