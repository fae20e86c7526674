import { useMutation } from "@tanstack/react-query";
import Router from "next/router";
import { Button, LinkButton } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import type { Client } from "../market/client.ts";
import { useClient } from "../market/use-client.ts";
import { placeOrder, type Wish } from "./place-order.ts";

/** Places an order and opens its page. `dialogs` ask about a run of the same name, and tell of an error. */
export function usePlaceOrder() {
  const client = useClient();
  const { mutate, data, variables, error, isPending, reset } = useMutation({
    mutationFn: async (wish: Wish) => {
      const placed = await placeOrder(client as Client, wish);
      if (!placed.isTaken) await Router.push(placed.path);
      return placed;
    },
  });
  const answer = (namesake: "replace" | "both") => ({
    busy: isPending && variables.namesake === namesake,
    disabled: isPending,
    onClick: () => variables && mutate({ ...variables, namesake }),
  });
  const isAsking = data?.isTaken === true || (isPending && variables.namesake !== undefined);
  const dialogs = (
    <Dialog
      open={isAsking || error !== null}
      title={error ? "Nothing was ordered" : "A run of this name is going on"}
      onClose={reset}
    >
      {error ? (
        <ErrorNotice error={error} />
      ) : (
        <div className="stack">
          <LinkButton href={data?.path ?? "/runs"} variant="primary">
            Open it
          </LinkButton>
          <Button {...answer("replace")}>Stop it, and run this</Button>
          <Button {...answer("both")}>Run both, and pay for both</Button>
        </div>
      )}
    </Dialog>
  );
  return { place: mutate, isPlacing: isPending, dialogs };
}
