import { useState } from "react";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { useNetwork } from "../network/network-provider.tsx";
import { changeUserTrust } from "../storage/user-trust.ts";
import styles from "./trust.module.css";
import { useUserTrust } from "./use-trust.ts";

/** Trusts, blocks or forgets a node. None of this needs the chain or a key. */
export function TrustButtons({ node }: { node: Address }) {
  const network = useNetwork();
  const { settings } = useUserTrust();
  if (settings === undefined) return null;
  const isBlocked = settings.blocked.includes(node);
  return (
    <div className="row">
      {isBlocked || settings.added.includes(node) ? (
        <Button size="small" onClick={() => changeUserTrust(network, { kind: "remove", address: node })}>
          {isBlocked ? "Unblock" : "Forget"}
        </Button>
      ) : (
        <AddNodeButton node={node} />
      )}
      {/* It stays in place, so that a double click cannot hit Unblock. */}
      <Button
        size="small"
        disabled={isBlocked}
        onClick={() => changeUserTrust(network, { kind: "block", address: node })}
      >
        Block
      </Button>
    </div>
  );
}

/** Adds a node to the user's list, after showing its whole address. */
export function AddNodeButton({ node }: { node: Address }) {
  const network = useNetwork();
  const { settings } = useUserTrust();
  const [isOpen, setOpen] = useState(false);
  const add = (): void => {
    changeUserTrust(network, { kind: "add", address: node });
    setOpen(false);
  };
  return (
    <>
      <Button size="small" onClick={() => setOpen(true)}>
        Always trust
      </Button>
      <Dialog open={isOpen} title="Trust this node?" onClose={() => setOpen(false)}>
        <div className="stack">
          <code className={styles.line}>{node}</code>
          <p>
            Check this address with its owner, because a node can take any name. It can read the files and
            secrets of each run that it gets, and may hold the budget of a managed run.
          </p>
          {settings?.exists === false && <p>From then on, only the nodes that you trust get your runs.</p>}
          {network.providers && !settings?.listed.includes(node) && (
            <p>This market does not list it as a provider, so it still gets no runs.</p>
          )}
          <Button variant="primary" onClick={add}>
            Trust this node
          </Button>
        </div>
      </Dialog>
    </>
  );
}
