import type { Shortfall } from "@dekuper/client/internal/account";
import { formatCost, formatSeconds, type Token } from "@dekuper/protocol";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { PlayMoneyButton, useOffersPlayMoney } from "./play-money.tsx";
import { SignInDialog } from "./sign-in-dialog.tsx";

/** Warns that the balance will run out before the run's time limit, and offers to deposit the difference. */
export function LowBalanceNotice({ shortfall, token }: { shortfall: Shortfall; token: Token }) {
  const [open, setOpen] = useState(false);
  const step = useRotationStep();
  const offersPlayMoney = useOffersPlayMoney();
  const { lastsSeconds, missing, othersPerHour } = shortfall;
  return (
    <Notice tone="warning">
      <div className="row spread">
        <p>
          Your balance runs out in {formatSeconds(lastsSeconds)}.
          {othersPerHour > 0n && ` Your other runs cost ${formatCost(othersPerHour, token)} an hour.`}
        </p>
        {offersPlayMoney ? (
          <PlayMoneyButton size="small" variant="secondary" missing={missing} />
        ) : (
          <Button size="small" onClick={() => setOpen(true)}>
            {step ? "Replace your key" : `Add ${formatCost(missing, token)}`}
          </Button>
        )}
      </div>
      <SignInDialog
        open={open}
        missing={missing}
        isExact
        onAdded={() => setOpen(false)}
        onClose={() => setOpen(false)}
      />
    </Notice>
  );
}
