import type { MarketNode } from "@dekuper/client/internal/market";
import { DEFAULT_ENDORSEMENT_SECONDS, requireEndorsementTerms } from "@dekuper/client/internal/trust";
import { parseSeconds } from "@dekuper/protocol";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { TextField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { useWallet } from "../wallet/use-wallet.ts";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import { WalletProvider } from "../wallet/wallets.tsx";
import styles from "./trust.module.css";
import { ENDORSEMENTS_KEY, useUserTrust } from "./use-trust.ts";

const SIGNERS = { wallet: "My wallet", key: "My spending key" } as const;
type SignerKind = keyof typeof SIGNERS;

interface Props {
  readonly node: MarketNode;
  onDone(): void;
}

/** Endorses a node, or renews or revokes the signer's endorsement. */
export function EndorseForm(props: Props) {
  return (
    <WalletProvider>
      <SignerChoice {...props} />
    </WalletProvider>
  );
}

/** A wallet and the spending key are different endorsers. The key, which the browser stores, is the default only if it is followed. */
function SignerChoice(props: Props) {
  const addresses = { wallet: useWallet().address, key: useKey().key?.account.address };
  const { settings } = useUserTrust();
  const followed = (kind: SignerKind) =>
    settings?.endorsers.find(({ address }) => address === addresses[kind]);
  const [kind, setKind] = useState<SignerKind>(followed("key") ? "key" : "wallet");
  const signer = addresses[kind];
  return (
    <div className="stack">
      {addresses.key && <Choices label="Sign with" options={SIGNERS} value={kind} onChange={setKind} />}
      {kind === "wallet" && <WalletConnection lead="Connect the wallet that others follow as an endorser." />}
      {signer && (
        <>
          <Notice tone={followed(kind) ? "info" : "warning"}>
            You sign as {followed(kind)?.name ?? signer}. This counts only for people who follow that account
            {followed(kind) ? ", as you do." : ", and you do not."}
          </Notice>
          <Terms key={signer} {...props} kind={kind} signer={signer} />
        </>
      )}
    </div>
  );
}

function problemOf(check: () => void): string | undefined {
  try {
    return void check();
  } catch (error) {
    return (error as Error).message;
  }
}

function Terms({ node, kind, signer, onDone }: Props & { kind: SignerKind; signer: Address }) {
  const { address, isRetired } = node;
  // The contract refuses the endorsement if the node changes hands while this form is open.
  const [owner] = useState(node.owner);
  const [market, wallet, queries] = [useMarket(), useWallet(), useQueryClient()];
  const [duration, setDuration] = useState(`${DEFAULT_ENDORSEMENT_SECONDS / 86_400}d`);
  const [note, setNote] = useState("");
  const own = useQuery({
    queryKey: [ENDORSEMENTS_KEY, "own", address, signer],
    queryFn: () => market.endorsements.ofNodes([address], [signer]),
  });
  const status = own.data?.[0]?.status;
  const durationProblem = problemOf(() => requireEndorsementTerms({ seconds: parseSeconds(duration) }));
  const noteProblem = problemOf(() => requireEndorsementTerms({ note }));
  const { mutate, isPending, variables, error } = useAction(
    async (action: "endorse" | "revoke") => {
      const { endorsements } = kind === "key" ? market : await wallet.market();
      await (action === "revoke"
        ? endorsements.revoke(address, note)
        : endorsements.endorseNode(address, { owner, note, seconds: parseSeconds(duration) }));
    },
    () => queries.invalidateQueries({ queryKey: [ENDORSEMENTS_KEY] }).then(onDone),
  );
  const isHeld = isPending || own.isPending || noteProblem !== undefined;
  return (
    <>
      <p className={`muted ${styles.line}`}>
        It covers the node <code>{address}</code> while it belongs to <code>{owner}</code>.
      </p>
      <TextField
        label="Valid for"
        value={duration}
        error={durationProblem}
        onChange={({ target }) => setDuration(target.value)}
      />
      <TextField
        label="Public note"
        hint="What you checked, or why you revoke"
        value={note}
        error={noteProblem}
        onChange={({ target }) => setNote(target.value)}
      />
      {(error ?? own.error) && <ErrorNotice error={error ?? own.error} />}
      <div className="row">
        <Button
          variant="primary"
          busy={isPending && variables === "endorse"}
          disabled={isHeld || isRetired || durationProblem !== undefined}
          onClick={() => mutate("endorse")}
        >
          {status === "active" ? "Renew" : "Endorse"}
        </Button>
        {status !== undefined && status !== "revoked" && (
          <Button
            variant="danger"
            busy={isPending && variables === "revoke"}
            disabled={isHeld}
            onClick={() => mutate("revoke")}
          >
            Revoke
          </Button>
        )}
      </div>
    </>
  );
}
