import { type ProbeOutput, probeArguments } from "./look-around.ts";
import { type DoctorCheck, passed, warned } from "./report.ts";

const CHECK = "memory kills";

/** Checks whom the kernel kills when a task exceeds its memory. Under cgroup v1, which lacks the setting, it is one process. */
export function checkMemoryKills(facts: ProbeOutput): DoctorCheck {
  if (facts.get(probeArguments.oomGroup)?.[0] !== "1")
    return passed(CHECK, "A process that exceeds the memory limit dies alone");
  return warned(
    CHECK,
    "A process that exceeds the memory limit ends the whole task, with its shells, notebook or kept machine",
    "Set `singleProcessOOMKill: true` in each kubelet's configuration, which needs Kubernetes 1.32, and restart it.",
  );
}
