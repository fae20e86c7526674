import type { Proposal } from "@dekuper/client";
import { describeVerdict } from "@dekuper/client/internal/trust";
import { formatCost } from "../../output/format.ts";

/** Returns the plan's lines about why its providers may get the data, and what a stranger would charge. */
export function trustFields({ task, offers, hires, stranger, token }: Proposal): [string, string][] {
  const fields: [string, string][] = [];
  const byReason = Map.groupBy(offers.slice(0, hires), ({ trust }) => trust && describeVerdict(trust));
  for (const [reason, group] of byReason) {
    const names = byReason.size > 1 ? `${group.map(({ provider }) => provider).join(", ")}: ` : "";
    if (reason !== undefined) fields.push(["trust", names + reason]);
  }
  if (task.choice?.among) fields.push(["only", "the providers to which an earlier run was limited"]);
  if (stranger === undefined) return fields;
  const { savesPerHour, ratePerHour } = stranger;
  const price =
    savesPerHour === undefined
      ? `cost ${formatCost(ratePerHour, token)}`
      : `save ${formatCost(savesPerHour, token)}`;
  return [...fields, ["stranger", `the cheapest would ${price} an hour, as advertised`]];
}
