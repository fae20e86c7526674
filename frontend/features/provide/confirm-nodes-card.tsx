import { type ReactNode, useState } from "react";
import type { Address } from "viem";
import { Snippet } from "../../ui/copy.tsx";
import { TextField } from "../../ui/field.tsx";
import { Card } from "../../ui/page.tsx";
import { confirmNodesIn } from "./confirmed-nodes.ts";

/** Asks for the addresses of the nodes that the user really runs. */
export function ConfirmNodesCard(props: {
  owner: Address;
  unconfirmed: readonly Address[];
  onConfirmed: () => void;
}): ReactNode {
  const [text, setText] = useState("");
  const confirm = (typed: string): void => {
    const isMatch = confirmNodesIn(typed, props.owner, props.unconfirmed).length > 0;
    setText(isMatch ? "" : typed);
    if (isMatch) props.onConfirmed();
  };
  return (
    <Card className="stack">
      <h2>Confirm your nodes</h2>
      <p>
        Anybody can register a node with you as its owner. To manage yours in this browser, paste the address
        that your cluster shows:
      </p>
      <Snippet text="kubectl exec -n dekuper-system deploy/dekuper -- dekuper node status" />
      <TextField
        label="Your node's address"
        placeholder="0x…"
        hint="You can paste several at once."
        value={text}
        error={text.trim() === "" ? undefined : "No unconfirmed node of this owner has that address."}
        onChange={({ target }) => confirm(target.value)}
      />
    </Card>
  );
}
