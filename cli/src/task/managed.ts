/** The flags and output for managed runs, which a rented controller supervises instead of the user's machine. */
import type { Proposal, RunOverview } from "@dekuper/client";
import type { Token } from "@dekuper/protocol";
import { formatBytes, formatCost, formatMoney, formatSeconds, shortAddress } from "../output/format.ts";

export interface ManagedFlags {
  readonly managed?: boolean | undefined;
  readonly controller?: readonly string[] | undefined;
  readonly controllerDisk?: string | undefined;
  readonly shareBucketLogin?: boolean | undefined;
}

/** Each of the controller's flags implies `--managed`. */
export const isManaged = ({ managed, controller, controllerDisk, shareBucketLogin }: ManagedFlags): boolean =>
  managed === true || (controller ?? controllerDisk ?? shareBucketLogin) !== undefined;

/** Turns the flags back into arguments for a suggested command. */
export function managedFlagsToArgs(flags: ManagedFlags): string[] {
  const { controller = [], controllerDisk, shareBucketLogin } = flags;
  if (!isManaged(flags)) return [];
  return [
    "--managed",
    ...controller.flatMap((node) => ["--controller", node]),
    ...(controllerDisk === undefined ? [] : ["--controller-disk", controllerDisk]),
    ...(shareBucketLogin ? ["--share-bucket-login"] : []),
  ];
}

/** Returns the plan's lines about a managed run's controller: its price, and what its provider is trusted with. */
export function controllerFields({ controller, token, trials }: Proposal): [string, string][] {
  if (controller === undefined) return [];
  const { provider, ratePerHour, atMost, seconds, waitSeconds, roomBytes, allowance, total } = controller;
  const { bucket, coinText, feeHeadroom, overtimeSeconds } = controller;
  const overtime =
    overtimeSeconds > 0
      ? ` The budget lets it wait another ${formatSeconds(overtimeSeconds)} after preemptions.`
      : "";
  const urls =
    bucket?.seconds === undefined ? "" : ` It can use your bucket for ${formatSeconds(bucket.seconds)}.`;
  const login = bucket?.access === "login" ? " It gets your access key for the bucket." : "";
  const money = (amount: bigint) => formatCost(amount, token);
  const budget = trials > 1 ? `the ${trials} budgets` : "the budget";
  return [
    [
      "controller",
      `${provider}, ${money(ratePerHour)} an hour, ${money(atMost)} at most in ${formatSeconds(seconds)}. It waits up to ${formatSeconds(waitSeconds)} for a provider, and has ${formatBytes(roomBytes)} for copies.${overtime}${urls}`,
    ],
    [
      "risk",
      `${provider} could take ${budget}, ${money(allowance)}, and read your data and secrets, because it holds this ${trials > 1 ? "sweep" : "run"}'s key. Your own key stays here.${login}`,
    ],
    [
      "gas",
      `${coinText}, enough for ${feeHeadroom > 1 ? `${feeHeadroom} times ` : ""}today's fee. The rest comes back.`,
    ],
    ["total", `${money(total)} at most, taken from your balance now. The rest comes back.`],
  ];
}

/** Returns the `controller` field of a plan's JSON output, which is documented in docs/reference/json.md. */
export function controllerJson({ controller }: Proposal): object {
  if (controller === undefined) return {};
  const { offer: _, coinText: __, advice: ___, budget: ____, ...shown } = controller;
  return { controller: shown };
}

/** Describes a managed run's controller for `dekuper show`. */
export function describeController(
  { controller, supervisor }: RunOverview,
  provider: string | undefined,
  token: Token,
): string | undefined {
  if (controller === undefined) return undefined;
  const { node, taskId, cost, isGone } = controller;
  const state = isGone ? "gone" : supervisor?.isController ? "at work" : "done";
  return `${state} at ${provider ?? "unnamed"} (${shortAddress(node)}), for ${formatMoney(cost, token)} of the cost. Its log: dekuper logs ${taskId}`;
}
