import { type ProbeOutput, probeArguments } from "./look-around.ts";
import { type DoctorCheck, passed, warned } from "./report.ts";

/** A pod needs a watch for each of its folders, and an instance for itself and for each volume. All pods may share the limits. */
const LIMITS = [
  { name: "watches", argument: probeArguments.inotifyWatches, least: 65_536, advised: 1_048_576 },
  { name: "instances", argument: probeArguments.inotifyInstances, least: 128, advised: 1_024 },
] as const;

/** Checks the inotify limits of the test pod's machine. Returns nothing if the pod's runtime does not show them. */
export function checkInotify(facts: ProbeOutput): DoctorCheck[] {
  const limits = LIMITS.map((limit) => ({
    ...limit,
    value: Number.parseInt(facts.get(limit.argument)?.[0] ?? "", 10),
  }));
  if (limits.some(({ value }) => Number.isNaN(value))) return [];
  const describe = (some: typeof limits): string =>
    some.map(({ name, value }) => `${value} ${name}`).join(" and ");
  const low = limits.filter(({ value, least }) => value < least);
  if (low.length === 0) return [passed("inotify", `Pods may use ${describe(limits)}`)];
  const settings = low.map(({ name, advised }) => `fs.inotify.max_user_${name}=${advised}`).join(" and ");
  return [
    warned(
      "inotify",
      `Pods may use only ${describe(low)}, so a snapshot may catch half of a save`,
      `Set ${settings} in /etc/sysctl.d on each machine, and run \`sysctl --system\`.`,
    ),
  ];
}
