import { type Verification, verifyFiles } from "@dekuper/client/internal/receipts";
import { DekuperError } from "@dekuper/protocol";
import { useEffect, useState } from "react";
import type { Hex } from "viem";
import type { PickedItem } from "../draft/picked.ts";
import { useMarket } from "../market/market-provider.tsx";
import { type Missing, selectDropped } from "./selection.ts";

type VerificationState =
  | { readonly kind: "empty" | Missing }
  | { readonly kind: "reading"; readonly percent: number }
  | { readonly kind: "done"; readonly found: Verification }
  | { readonly kind: "failed"; readonly error: unknown };

/** Verifies the items whenever they change. With `taskId`, only a receipt of that task passes. */
export function useVerification(items: readonly PickedItem[], taskId: Hex | undefined): VerificationState {
  const market = useMarket();
  const [state, setState] = useState<VerificationState>({ kind: "empty" });
  useEffect(() => {
    if (items.length === 0) return setState({ kind: "empty" });
    const outdated = new AbortController();
    const { signal } = outdated;
    const show = (next: VerificationState): void => void (signal.aborted || setState(next));
    let shown = 0;
    const onProgress = (done: number, total: number): void => {
      const percent = Math.floor((100 * done) / total);
      if (percent > shown) show({ kind: "reading", percent });
      shown = percent;
    };
    const verify = async (): Promise<VerificationState> => {
      const dropped = await selectDropped(items);
      if (typeof dropped === "string") return { kind: dropped };
      const tasks = dropped.receipt.results.map(({ statement }) => statement.taskId);
      if (taskId !== undefined && !tasks.includes(taskId.toLowerCase() as Hex)) throw otherTaskError(tasks);
      return {
        kind: "done",
        found: await verifyFiles(market, dropped.receipt, dropped.selection, { signal, onProgress }),
      };
    };
    show({ kind: "reading", percent: 0 });
    verify().then(show, (error: unknown) => show({ kind: "failed", error }));
    return () => outdated.abort();
  }, [items, market, taskId]);
  return state;
}

const otherTaskError = ([other = "0x"]: readonly Hex[]): DekuperError =>
  new DekuperError("RECEIPT_INVALID", `This receipt belongs to another task, ${other.slice(0, 10)}…`, {
    hint: "Verify it on that task's page. The result of a run that has moved belongs to its last task.",
  });
