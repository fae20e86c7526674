import { isAccountUsed, type SignInResult, type SpendingKey } from "@dekuper/client/internal/account";
import { formatMoney } from "@dekuper/protocol";
import { useState } from "react";
import { HexText } from "../../ui/address.tsx";
import { Badge } from "../../ui/badge.tsx";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { useKey } from "../key/key-provider.tsx";
import { isExposed, readSecrecy } from "../key/secrecy.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useCommitments, useFunds, usePaymentToken } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { SaveKeyButton, wrongKeyError } from "./key-file.tsx";
import { RestoreKey } from "./open-key.tsx";

/** Lists the keys that remain in this browser after a sign-out, with their balances. */
export function SignedOutKeys({ canErase = false }: { canErase?: boolean }) {
  const { signedOut } = useKey();
  if (signedOut.length === 0) return null;
  return (
    <ul className="stack" aria-label="Signed-out keys">
      {signedOut.map((key) => (
        <SignedOutKey key={key.account.address} spendingKey={key} canErase={canErase} />
      ))}
    </ul>
  );
}

function SignedOutKey({ spendingKey, canErase }: { spendingKey: SpendingKey; canErase: boolean }) {
  const { address } = spendingKey.account;
  const { setKey } = useKey();
  const token = usePaymentToken();
  const { data: funds } = useFunds(address);
  const running = new Set(useCommitments(address).data?.leases.map(({ taskId }) => taskId)).size;
  const switching = useAction(async () => setKey(spendingKey));
  return (
    <li className="row spread">
      <span>
        <HexText value={address} label="signed-out account address" />{" "}
        {funds && token && formatMoney(funds.free + funds.tokens, token)}
        {running > 0 && `, and pays for ${counted(running, "run")}`}{" "}
        {isExposed(readSecrecy(spendingKey)) && <Badge tone="bad">Not secret</Badge>}
      </span>
      <span className="row">
        <Button size="small" onClick={() => switching.mutate()}>
          Use this key
        </Button>
        {canErase && <EraseKey spendingKey={spendingKey} />}
      </span>
      {switching.error !== null && <ErrorNotice error={switching.error} />}
    </li>
  );
}

/** A button that erases a key. If the key was ever used, the user must first prove that a wallet or file can restore it. */
function EraseKey({ spendingKey }: { spendingKey: SpendingKey }) {
  const { address } = spendingKey.account;
  const market = useMarket();
  const { erase } = useKey();
  const [isAsking, setAsking] = useState(false);
  const erasing = useAction(async () => {
    // If the chain cannot be read, assume that the key has been used.
    if (await isAccountUsed({ market }, address).catch(() => true)) setAsking(true);
    else erase([spendingKey]);
  });
  const eraseRestored = ({ key, former, sharedKey }: SignInResult): void => {
    const restored = sharedKey?.account.address === address ? [sharedKey] : [...former, key];
    const at = restored.findIndex(({ account }) => account.address === address);
    if (at < 0) throw wrongKeyError(key, spendingKey);
    erase(restored.slice(0, at + 1));
  };
  return (
    <>
      <Button size="small" variant="ghost" busy={erasing.isPending} onClick={() => erasing.mutate()}>
        Erase
      </Button>
      <Dialog
        open={isAsking}
        title={`Erase the key of ${shortHex(address)}?`}
        onClose={() => setAsking(false)}
      >
        <div className="stack">
          <p>
            Its money and its runs are lost without it. So show that you can restore it, with its wallet or
            its file. This browser then erases its copy.
          </p>
          <RestoreKey onKey={eraseRestored} />
          <SaveKeyButton spendingKey={spendingKey} />
        </div>
      </Dialog>
    </>
  );
}
