import { useMutation } from "@tanstack/react-query";
import Router from "next/router";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import type { Draft } from "../draft/draft.ts";
import { saveImportedDraft } from "../draft/kept-drafts.ts";
import { usePlaceOrder } from "../order/use-place-order.tsx";

/** Orders a draft once the user has agreed to its price, or opens it in the form for another machine, a budget or a secret. */
export function FollowUpOrder({ draft, onPlaced }: { draft: Draft | undefined; onPlaced: () => void }) {
  const { place, isPlacing, dialogs } = usePlaceOrder(onPlaced);
  const { mutate: edit, error } = useMutation({
    mutationFn: async (own: Draft) => {
      await saveImportedDraft(own);
      await Router.push("/submit");
    },
  });
  return (
    <>
      <div className="row">
        <Button variant="primary" disabled={!draft || isPlacing} onClick={() => draft && place({ draft })}>
          Show the price
        </Button>
        <Button disabled={!draft || isPlacing} onClick={() => draft && edit(draft)}>
          Change the settings
        </Button>
      </div>
      {error && <ErrorNotice error={error} />}
      {dialogs}
    </>
  );
}
