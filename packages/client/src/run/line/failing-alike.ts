/**
 * Decides whether a sweep or a list is broken as a whole, so that its waiting members would only fail too.
 *
 * The first trials of a grid share most of their values, so their failures prove little. Once a few have failed alike, the
 * members that have other values go first, as probes. Only if those fail alike too is the rest spared.
 */

import type { Hex } from "viem";
import { COMMAND_KEY, type TrialValues } from "../../task/trials.ts";

/** After this many failures, only probes are launched. */
export const SUSPICIOUS_FAILURES = 3;
const MIN_FAILURES = 5;
/** Of a name with more values, this many are tried, evenly spread from its first to its last. */
const PROBED_VALUES = 6;
/** Matches what differs between two occurrences of one error: addresses, times, process ids and temporary names. */
const NOISE_PATTERN =
  /0x[\da-f]{4,}|\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d([.,]\d+)?|\bpid\W{1,3}\d+|\/tmp\/[\w.-]+/gi;

export interface Member {
  readonly id: Hex;
  readonly number: number;
  readonly values: TrialValues;
}

export interface LaunchedMember extends Member {
  /** The error with which it has failed before its first step. Undefined while that is not known. */
  readonly error?: string | undefined;
}

export type GroupVerdict =
  /** The errors differ, so the group's work is not broken as a whole. */
  | { readonly kind: "differing" }
  | { readonly kind: "open" }
  /** Only these members may launch. There are none while the last probes are running. */
  | { readonly kind: "probing"; readonly probes: ReadonlySet<Hex> }
  | { readonly kind: "broken"; readonly failures: number; readonly error: string };

/** `canLaunch` tells whether this process supervises a waiting member. */
export function judgeGroup(
  launched: readonly LaunchedMember[],
  waiting: readonly Member[],
  canLaunch: (id: Hex) => boolean,
): GroupVerdict {
  const failed = launched.filter(({ error }) => error !== undefined);
  const quoted = namesInErrorsOf(failed);
  if (quoted === undefined) return { kind: "differing" };

  const untried = valuesToTry([...launched, ...waiting].sort(byNumber), quoted);
  const markTried = (member: Member): void => {
    for (const [name, value] of settingsOf(member)) untried.get(name)?.delete(value);
  };
  const gainOf = (member: Member): number =>
    settingsOf(member).filter(([name, value]) => untried.get(name)?.has(value)).length;
  const isAllTried = (): boolean => [...untried.values()].every(({ size }) => size === 0);
  for (const member of launched) markTried(member);

  // A greedy set cover, of which the next few picks are enough.
  const candidates = new Set(waiting.filter(({ id }) => canLaunch(id)).sort(byNumber));
  const probes = new Set<Hex>();
  while (probes.size < PROBED_VALUES && (!isAllTried() || launched.length + probes.size < MIN_FAILURES)) {
    let best: { readonly member: Member; readonly gain: number } | undefined;
    for (const member of candidates) {
      const gain = gainOf(member);
      if (gain > (best?.gain ?? (isAllTried() ? -1 : 0))) best = { member, gain };
    }
    if (best === undefined) return probes.size > 0 ? { kind: "probing", probes } : { kind: "open" };
    candidates.delete(best.member);
    probes.add(best.member.id);
    markTried(best.member);
  }
  if (probes.size > 0 || failed.length < launched.length) return { kind: "probing", probes };
  return { kind: "broken", failures: failed.length, error: failed[0]?.error ?? "" };
}

const byNumber = (one: Member, other: Member): number => one.number - other.number;

/** Returns a member's names and values. Each word of a list's command counts as the value of its position. */
function settingsOf({ values }: Member): [name: string, value: string][] {
  const words = values[COMMAND_KEY]?.trim().split(/\s+/);
  return words?.map((word, at) => [`${at}`, word]) ?? Object.entries(values);
}

/** If errors differ only by the values that they quote, returns the names of those. Undefined if they differ in more. */
function namesInErrorsOf(failed: readonly LaunchedMember[]): Set<string> | undefined {
  const names = new Set<string>();
  const errorOf = ({ error = "" }: LaunchedMember): string => error.replace(NOISE_PATTERN, "");
  if (new Set(failed.map(errorOf)).size <= 1) return names;
  const templates = failed.map((member) =>
    settingsOf(member).reduce((text, [name, value]) => {
      const literal = value.replace(/\W/g, "\\$&");
      const parts = value === "" ? [text] : text.split(new RegExp(`(?<![\\w.])${literal}(?!\\w)`));
      if (parts.length > 1) names.add(name);
      return parts.join("\0");
    }, errorOf(member)),
  );
  return new Set(templates).size === 1 ? names : undefined;
}

/** An error that quotes a name's value may depend on it, so all values of the `quoted` names must be tried. */
function valuesToTry(members: readonly Member[], quoted: ReadonlySet<string>): Map<string, Set<string>> {
  const byName = Map.groupBy(members.flatMap(settingsOf), ([name]) => name);
  return new Map(
    [...byName].map(([name, settings]) => {
      const all = [...new Set(settings.map(([, value]) => value))];
      const count = quoted.has(name) ? all.length : Math.min(all.length, PROBED_VALUES);
      const spacing = (all.length - 1) / Math.max(1, count - 1);
      return [
        name,
        new Set(Array.from({ length: count }, (_, at) => all[Math.round(at * spacing)] as string)),
      ];
    }),
  );
}
