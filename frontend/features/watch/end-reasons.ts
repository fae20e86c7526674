import type { EndReason } from "@dekuper/protocol";
import type { Hex } from "viem";
import { keepText, readText } from "../storage/kept-text.ts";

const slotOf = (taskId: Hex) => `dekuper.ended.${taskId}`;

/** Remembers why a run was stopped, because nodes forget runs, and those of release 0.1.0 store no reason. */
export function keepEndReason(taskId: Hex, ended: EndReason | undefined): void {
  if (ended !== undefined) keepText(slotOf(taskId), JSON.stringify(ended));
}

/** Returns why a run was stopped, if this browser stopped it or has heard of it. */
export function keptEndReason(taskId: Hex): EndReason | undefined {
  try {
    const { reason, by } = JSON.parse(readText(slotOf(taskId)) ?? "{}");
    return typeof reason === "string" ? { reason, ...(typeof by === "string" && { by }) } : undefined;
  } catch {
    return undefined; // the page then says "Stopped", without a cause
  }
}
