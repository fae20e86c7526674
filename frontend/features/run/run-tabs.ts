import { interactiveKindOf } from "@dekuper/client/internal/tasks";
import type { TaskSpec } from "@dekuper/protocol";

const TABS = ["Overview", "Log", "Charts", "Shell", "Files", "Details"] as const;
type Tab = (typeof TABS)[number] | "JupyterLab";

/** Returns the tabs of a run's page, with the default first. An interactive run opens on its shell or JupyterLab. */
export function tabsOf(spec: TaskSpec | undefined): readonly Tab[] {
  const kind = spec && interactiveKindOf(spec.command);
  if (kind === "notebook") return ["JupyterLab", ...TABS];
  return kind === "shell" ? ["Shell", ...TABS.filter((tab) => tab !== "Shell")] : TABS;
}
