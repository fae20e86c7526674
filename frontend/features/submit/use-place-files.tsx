import { useMutation } from "@tanstack/react-query";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import type { Draft } from "../draft/draft.ts";
import { type OrderIntent, usePlaceOrder } from "../order/use-place-order.tsx";

const taskFingerprintOf = ({ yaml, inferred, sources = [] }: Draft): string =>
  JSON.stringify([yaml, inferred?.warnings, sources.some(({ isUnread }) => isUnread)]);

/** Rereads the draft's files and places the order. It orders nothing if the files have changed the task that the user saw. */
export function useOrderWithFreshFiles(readFiles: () => Promise<Draft | undefined>, onPlaced: () => void) {
  const order = usePlaceOrder(onPlaced);
  const { mutate, isPending, error, data } = useMutation({
    mutationFn: async (clicked: OrderIntent) => {
      const draft = await readFiles();
      if (draft === undefined || taskFingerprintOf(draft) !== taskFingerprintOf(clicked.draft))
        return "changed";
      order.place({ ...clicked, draft });
      return "placed";
    },
  });
  const dialogs = (
    <>
      {data === "changed" && (
        <Notice tone="warning" alert>
          Nothing was ordered, because your files have changed the task. Check it, and run again.
        </Notice>
      )}
      {error !== null && <ErrorNotice error={error} />}
      {order.dialogs}
    </>
  );
  return { ...order, place: mutate, isPlacing: isPending || order.isPlacing, dialogs };
}
