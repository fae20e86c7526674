import { useKey } from "./key-provider.tsx";
import { isExposed } from "./secrecy.ts";

export type RotationStep = "replace" | "backup" | "move";

/** Returns the next step in replacing an exposed key, if any. The step is derived from storage, so it survives a reload. */
export function useRotationStep(): RotationStep | undefined {
  const { secrecy, exposedFormer, isSafe } = useKey();
  if (secrecy === "suspect" || isExposed(secrecy)) return "replace";
  if (exposedFormer.length === 0) return undefined;
  return isSafe ? "move" : "backup";
}
