import type { RunOverview } from "@dekuper/client";
import type { Hex } from "viem";

/** Returns a run's id in this browser, which stays the same from the click on Run until the run ends. */
export const idOf = ({ local, taskId }: RunOverview): Hex => local?.id ?? taskId;
