import type { SignaturePurpose } from "@dekuper/client/internal/account";
import { Notice } from "../../ui/notice.tsx";

/** Says why the wallet asks for another signature during a sign-in, or what follows from declining it. */
export function SignatureNotice({
  number,
  isRepeat,
  isDeclined,
}: SignaturePurpose & { isDeclined?: boolean }) {
  if (isDeclined)
    return (
      <Notice tone="warning" alert>
        Your account was not opened, and its money is untouched. Without the signature for key {number}, the
        app cannot tell whether you have replaced key {number - 1}. Choose your wallet again, or open your key
        file.
      </Notice>
    );
  return (
    <Notice tone="info" alert>
      {isRepeat
        ? "Sign the same message once more. That shows whether your wallet can restore this new account later. If you decline, you get a key file instead."
        : `Key ${number - 1} has an account. Your wallet now asks you to sign for key ${number}, to check whether you have replaced key ${number - 1} with it. This moves no money.`}
    </Notice>
  );
}
