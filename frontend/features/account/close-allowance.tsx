import { type Allowance, activeOrdersOf } from "@dekuper/client/internal/account";
import { formatMoney, type Token } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { useLeaveWarning } from "../../ui/use-leave-warning.ts";
import { useAction } from "../market/use-action.ts";
import type { Supervision } from "../supervisor/supervision.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { PaymentError } from "./payment-error.tsx";

/** Says what closing an allowance does, closes it, and reports what came back. */
export function CloseAllowance({ allowance, token }: { allowance: Allowance; token: Token }) {
  const supervision = useSupervision();
  const {
    mutate,
    isPending,
    error,
    data: closed,
  } = useAction(() => {
    const { dekuper, signal } = supervision as Supervision;
    // Use the address, because a newer allowance may have the same name.
    return dekuper.allowances.close(allowance.address, { by: "app", signal });
  });
  useLeaveWarning(isPending);
  if (closed !== undefined)
    return (
      <p role="status">
        It is closed. {closed.stopped > 0 && `Stopped ${counted(closed.stopped, "run")}. `}
        {formatMoney(closed.amount, token)} came back.
        {closed.refundProblem &&
          ` Billing has ended, but a refund failed. ${closed.refundProblem} Collect tries again.`}
        {closed.locked > 0n &&
          !closed.refundProblem &&
          ` ${formatMoney(closed.locked, token)} stay locked for providers. In a day, use Collect to recover what they have not claimed.`}
      </p>
    );
  const { running } = activeOrdersOf(allowance);
  return (
    <div className="stack">
      <p>
        {running > 0 && `This saves and stops ${counted(running, "run")}. `}
        Up to {formatMoney(allowance.left, token)} return to your balance. Its key never gets money from you
        again, and you can still fetch its results.
      </p>
      {error !== null && <PaymentError error={error} />}
      <Button variant="danger" busy={isPending} onClick={() => mutate()}>
        Close and take the money back
      </Button>
    </div>
  );
}
