import { DekuperError } from "../base/errors.ts";
import { MAX_SEATS } from "../task/group.ts";

/** Parses `4` or `2-8` into the minimum and maximum number of a role's replicas. The minimum may be 0. */
export function parseReplicas(text: string | number): { fewest: number; most: number } {
  const [, first, last = first] = /^(\d{1,9})(?:\s*-\s*(\d{1,9}))?$/.exec(String(text).trim()) ?? [];
  const [fewest, most] = [Number(first), Number(last)];
  if (most >= 1 && fewest <= most && most < MAX_SEATS) return { fewest, most };
  const expected = `1 to ${MAX_SEATS - 1} replicas, such as 4, or a range such as 2-8 or 0-8`;
  throw new DekuperError("UNIT_INVALID", `Got ${JSON.stringify(text)}, expected ${expected}.`, {
    details: { got: String(text), expected },
  });
}
