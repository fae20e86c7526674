import { interactiveKindOf } from "@dekuper/client/internal";
import type { TaskSpec } from "@dekuper/protocol";

const TABS = ["Overview", "Log", "Charts", "Shell", "Files", "Details"] as const;
type Tab = (typeof TABS)[number] | "JupyterLab";

/** Returns a run's tabs. Its page opens on the first, which for a run that waits for its user is where they work. */
export function tabsOf(spec: TaskSpec | undefined): readonly Tab[] {
  const kind = spec && interactiveKindOf(spec.command);
  if (kind === "notebook") return ["JupyterLab", ...TABS];
  return kind === "shell" ? ["Shell", ...TABS.filter((tab) => tab !== "Shell")] : TABS;
}
