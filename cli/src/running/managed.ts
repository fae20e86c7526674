/** What the command reads and says for managed runs. */
import type { Proposal, RunOptions, RunOverview } from "@dekuper/client";
import type { Token } from "@dekuper/protocol";
import { formatBytes, formatCost, formatSeconds, shortAddress } from "../output/format.ts";
import { readNode } from "./provider-flags.ts";

export interface ManagedFlags {
  readonly managed?: boolean | undefined;
  readonly controller?: readonly string[] | undefined;
}

/** Whoever names a controller wants one. */
export function managedOf({ managed, controller }: ManagedFlags): Pick<RunOptions, "managed" | "controller"> {
  return {
    managed: managed === true || controller !== undefined,
    controller: controller?.map((text) => readNode(text, "--controller")),
  };
}

/** Returns the flags as a user types them. */
export function describeManaged(flags: ManagedFlags): string[] {
  const { managed, controller = [] } = managedOf(flags);
  return managed ? ["--managed", ...controller.flatMap((node) => ["--controller", node])] : [];
}

/** The lines of a plan about its controller. */
export function controllerFields({ controller, token, trials }: Proposal): [string, string][] {
  if (controller === undefined) return [];
  const { provider, ratePerHour, atMost, seconds, waitSeconds, roomBytes, allowance, total } = controller;
  const money = (amount: bigint) => formatCost(amount, token);
  const budget = trials > 1 ? `the ${trials} budgets` : "the budget";
  return [
    [
      "controller",
      `${provider}, ${money(ratePerHour)} an hour, ${money(atMost)} at most in ${formatSeconds(seconds)}. It waits up to ${formatSeconds(waitSeconds)} for a provider, and has ${formatBytes(roomBytes)} for copies.`,
    ],
    ["trust", `${provider} could take ${budget}, ${money(allowance)}, and read your data and secrets.`],
    ["in all", `${money(total)} at most, taken from your balance now. The rest comes back.`],
  ];
}

/** The keys are documented in docs/managed.md. */
export function controllerJson({ controller }: Proposal): object {
  if (controller === undefined) return {};
  const { offer: _, ...shown } = controller;
  return { controller: shown };
}

/** Describes the controller of a run for `show`. */
export function describeController(
  { controller, supervisor }: RunOverview,
  provider: string | undefined,
  token: Token,
): string | undefined {
  if (controller === undefined) return undefined;
  const { node, taskId, cost, isGone } = controller;
  const state = isGone ? "gone" : supervisor?.isController ? "at work" : "done";
  return `${state} at ${provider ?? "unnamed"} (${shortAddress(node)}), for ${formatCost(cost, token)} of the cost. Its log: dekuper logs ${taskId}`;
}
