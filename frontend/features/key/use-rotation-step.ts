import { useKey } from "./key-provider.tsx";
import { isExposed } from "./secrecy.ts";

export type RotationStep = "replace" | "backup" | "move";

/** Returns what the owner of an exposed key must do next, if anything. It follows from storage, so a reload resumes there. */
export function useRotationStep(): RotationStep | undefined {
  const { secrecy, exposedFormer, isSafe } = useKey();
  if (secrecy === "suspect" || isExposed(secrecy)) return "replace";
  if (exposedFormer.length === 0) return undefined;
  return isSafe ? "move" : "backup";
}
