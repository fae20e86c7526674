import { NO_POLICY_WARNING } from "@dekuper/client/internal/trust";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useQuestion } from "../../ui/use-question.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { acceptStrangers } from "../storage/user-trust.ts";

/** Returns the SDK's `confirmStrangers` callback, which throws an `AbortError` if the user declines, and its dialog. */
export function useStrangerConsent() {
  const network = useNetwork();
  const { asked, ask, dismiss } = useQuestion<undefined, true>();
  const accept = (): void => {
    acceptStrangers(network);
    asked?.answer(true);
  };
  const dialog = asked && (
    <Dialog open title="Run at a stranger?" onClose={dismiss}>
      <div className="stack">
        <Notice tone="warning">{NO_POLICY_WARNING}</Notice>
        <p className="muted">
          This browser remembers a yes. To choose providers instead, trust them on their pages under Network.
        </p>
        <Button variant="danger" onClick={accept}>
          Accept any provider
        </Button>
      </div>
    </Dialog>
  );
  return { confirmStrangers: () => ask(undefined), dialog };
}
