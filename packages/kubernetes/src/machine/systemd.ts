/**
 * Under systemd, a cluster's cgroups lie in a delegated scope of `dekuper.slice`. So `systemctl status` accounts for its pods, they
 * yield to the desktop, and they outlive the unit or session that started them. needrestart restarts services, but no scopes.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { runCommand, succeeds } from "./command.ts";

export const SLICE = "dekuper.slice";

const CGROUP_ROOT = "/sys/fs/cgroup";
/** `user.slice` has 100. Much less would starve the control plane whenever the owner compiles. */
const SLICE_WEIGHT = 50;

/** Tells whether systemd manages this machine's cgroups. It delegates only those of version 2 safely. */
export const delegatesCgroups = (): boolean =>
  existsSync("/run/systemd/system") && existsSync(join(CGROUP_ROOT, "cgroup.controllers"));

/** Creates the scope, with this process in it. At a shutdown, systemd stops it only after the unit `user`. */
export async function enterScope(scope: string, description: string, user?: string): Promise<void> {
  await succeeds("systemctl", ["stop", scope]); // systemd may not have noticed the end of the last one
  const properties = [
    "Delegate=yes",
    "TasksMax=infinity",
    // The first processes of containers ignore SIGTERM.
    "TimeoutStopSec=5",
    ...(user === undefined ? [] : [`Before=${user}`]),
  ];
  // systemd-run can put only itself into a scope, from where it adds us.
  await runCommand(
    "systemd-run",
    [
      ...[
        "--scope",
        "--quiet",
        "--collect",
        `--unit=${scope}`,
        `--slice=${SLICE}`,
        `--description=${description}`,
      ],
      ...properties.map((property) => `--property=${property}`),
      ...["tee", join(CGROUP_ROOT, SLICE, scope, "cgroup.procs")],
    ],
    { input: String(process.pid) },
  );
  await lowerWeights();
}

/** Lasts until the next boot, and leaves a weight that the owner has set. */
async function lowerWeights(): Promise<void> {
  const shown = await runCommand("systemctl", ["show", "--property=CPUWeight,IOWeight", SLICE]);
  const unset = shown.match(/^\w+=(?=\[not set\]$)/gm) ?? [];
  if (unset.length > 0)
    await runCommand("systemctl", [
      "set-property",
      "--runtime",
      SLICE,
      ...unset.map((name) => name + SLICE_WEIGHT),
    ]);
}
