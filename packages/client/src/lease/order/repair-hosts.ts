/**
 * A generated setup may reach conda-forge, in case a package turns out to need another Python. That precaution must not leave
 * a task without any provider in a market whose nodes restrict hosts.
 */

import { installerArgumentsIn } from "@dekuper/project/command";
import { closedTo, misfitOf, type TaskSpec } from "@dekuper/protocol";
import type { SpendingKey } from "../../model/keys.ts";
import { encryptSpecForOrder, type PreparedTask } from "../../task/task.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { eligibleNodes } from "./chosen-nodes.ts";
import type { findOffers } from "./find.ts";
import { smallestSpec } from "./fit.ts";

const REPAIR_HOSTS = "conda";

/** Returns the network without conda if only that keeps it from all of these providers' allowlists, and otherwise undefined. */
export function narrowedNetwork(
  network: readonly string[],
  allowlists: readonly (readonly string[] | undefined)[],
): TaskSpec["network"] {
  const rest = network.filter((host) => host !== REPAIR_HOSTS);
  const isOffered = (hosts: readonly string[]) =>
    allowlists.some((allowed) => closedTo(hosts, allowed) === undefined);
  return rest.length > 0 && !isOffered(network) && isOffered(rest) ? rest : undefined;
}

/** Removes those hosts from an inferred task, with a warning, if no provider that could run it allows them. */
export async function withOfferedRepairHosts(
  access: Pick<Parameters<typeof findOffers>[0], "market" | "links"> & { readonly key: SpendingKey },
  task: PreparedTask,
): Promise<PreparedTask> {
  const { network = [], resources } = smallestSpec(task);
  const options = installerArgumentsIn(task.setupText ?? "")?.join(" ");
  if (!network.includes(REPAIR_HOSTS) || options === undefined || /--(conda|python|tool git)\b/.test(options))
    return task;
  const { nodes } = await eligibleNodes(access.market, resources.isolation, task.choice, trustOf(access));
  const fitting = nodes.flatMap(({ offer }) =>
    offer && !misfitOf(resources, 1, offer) ? [offer.network] : [],
  );
  const narrowed = narrowedNetwork(network, fitting);
  if (narrowed === undefined) return task;
  const message =
    "No provider allows conda's hosts, so setup cannot fetch another Python if a package needs one.";
  return {
    ...task,
    ...(await encryptSpecForOrder(access.key, { ...task.spec, network: narrowed }, task.prepaid)),
    warnings: [...(task.warnings ?? []), { kind: "repair-hosts-closed", message }],
  };
}
