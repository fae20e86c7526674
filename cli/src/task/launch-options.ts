import type { FindingOptions } from "@dekuper/client/internal/tasks";
import { checkedTrustOption } from "@dekuper/client/internal/trust";
import type { TaskOptions } from "@dekuper/client/node";
import type { CommandContext } from "../context/context.ts";
import { accessOptionsFor } from "./access.ts";
import { findingOptionsOf } from "./findings.ts";
import { isManaged, type ManagedFlags } from "./managed.ts";
import { withNetworkAccess } from "./network-access.ts";
import { type ProviderFlags, resolveNodeFlags } from "./provider-flags.ts";
import { askAboutStrangers } from "./strangers.ts";
import { type ResolvedTask, type TaskFlags, taskFlagsOf, withTaskFlags } from "./task-flags.ts";
import { withTypedArguments } from "./typed-arguments.ts";

/** Converts the command-line flags to the SDK's task options. `overrides` replace flags, and a plan sets `isLaunch` to false. */
export async function taskOptionsOf(
  context: CommandContext,
  task: ResolvedTask,
  { overrides, isLaunch = true }: { readonly overrides?: TaskFlags; readonly isLaunch?: boolean } = {},
): Promise<
  Pick<
    TaskOptions,
    | "file"
    | "access"
    | "again"
    | "isNameChosen"
    | "choice"
    | "derivedFrom"
    | "trust"
    | "confirmStrangers"
    | keyof ManagedFlags
    | keyof FindingOptions
  >
> {
  const options: CommandContext["options"] & ManagedFlags & ProviderFlags = {
    ...context.options,
    ...overrides,
  };
  const file = await withTypedArguments(
    task,
    await withTaskFlags({ env: context.env, options }, task.path, task.file),
  );
  const typed = taskFlagsOf({ env: context.env, options });
  context.out.caller = { ...context.out.caller, typed, isInferred: task.inference !== undefined };
  const { only, never, controller } = task.nodes ?? (await resolveNodeFlags(context));
  return {
    ...findingOptionsOf(context),
    access: accessOptionsFor(context, task, typed, isLaunch),
    again: task.recorded,
    derivedFrom: task.derivedFrom,
    isNameChosen: typed.name !== undefined,
    managed: isManaged(options),
    trust: checkedTrustOption(options.trust),
    confirmStrangers: context.out.isInteractive ? () => askAboutStrangers(context) : undefined,
    controller,
    controllerDisk: options.controllerDisk,
    shareBucketLogin: options.shareBucketLogin,
    choice: { only, never, region: options.region, interruptible: options.interruptible },
    file: await withNetworkAccess(context, { ...task, file }, isLaunch),
  };
}
