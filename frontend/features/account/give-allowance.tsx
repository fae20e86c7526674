import {
  ALLOWANCE_NAME,
  type Allowance,
  describeAlreadyPaid,
  isManagedName,
  unfundedCostOf,
  writeKeyFile,
} from "@dekuper/client/internal/account";
import { formatMoney, type Token } from "@dekuper/protocol";
import { type FormEvent, useState } from "react";
import { stringToBytes } from "viem";
import { Button } from "../../ui/button.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { TextField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { useLeaveWarning } from "../../ui/use-leave-warning.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useCommitments, useFunds } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { useAllowances } from "../supervisor/run-queries.ts";
import type { Supervision } from "../supervisor/supervision.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { describeAmountProblem, tryParseAmount } from "./amount.ts";
import { PaymentError } from "./payment-error.tsx";

export const saveAllowanceKey = ({ name, key }: Allowance): void =>
  saveAs(`${name}.key`, stringToBytes(writeKeyFile(key)));

function describeNameProblem(name: string): string | undefined {
  if (isManagedName(name)) return "Names of this form belong to managed runs.";
  return ALLOWANCE_NAME.test(name)
    ? undefined
    : "Use up to 32 lowercase letters, digits, dots, hyphens and underscores, starting with a letter or digit.";
}

/** The form that creates an allowance, or tops up the one named `to`. It then offers the key file for the holder. */
export function GiveAllowance({ to, token }: { to: string | undefined; token: Token }) {
  const supervision = useSupervision();
  const { free, leases = [] } = useCommitments().data ?? {};
  const { payments } = useMarket();
  const { tokens = 0n } = useFunds().data ?? {};
  const [name, setName] = useState(to ?? "");
  const [text, setText] = useState("");
  const exists = useAllowances().data?.some((one) => one.name === name && !one.isClosed);
  const {
    mutate,
    isPending,
    error,
    data: given,
  } = useAction((amount: bigint) => (supervision as Supervision).dekuper.allowances.give(name, amount));
  useLeaveWarning(isPending);
  if (given !== undefined)
    return (
      <div className="stack">
        <p role="status">
          {given.name} has {formatMoney(given.left, token)}. Anyone with its key file can spend or withdraw
          that.
        </p>
        {given.wasAlreadyPaid && <p>{describeAlreadyPaid("gift")}</p>}
        <Button variant="primary" onClick={() => saveAllowanceKey(given)}>
          Save its key file
        </Button>
        <p className="muted">The holder opens the file under Sign in, or runs:</p>
        <Snippet text={`DEKUPER_KEY=${given.name}.key dekuper run train.py`} />
      </div>
    );
  const amount = tryParseAmount(text, token);
  const nameProblem = describeNameProblem(name);
  // An interrupted gift may have left its tokens at the key's address, or have paid already.
  const isRepeated = payments.unfinished().some((one) => one.to === name && one.amount === `${amount}`);
  const limit = isRepeated || free === undefined ? undefined : free + tokens;
  const amountProblem = isPending ? undefined : describeAmountProblem(text, limit, token);
  const isReady = amount !== undefined && (nameProblem ?? amountProblem) === undefined;
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    if (isReady) mutate(amount);
  };
  return (
    <form className="stack" onSubmit={submit} noValidate>
      {to === undefined && (
        <TextField
          label="Name"
          value={name}
          autoCapitalize="off"
          disabled={isPending}
          hint={exists && !isPending ? "This allowance exists, and will be topped up." : "Such as anna or ci"}
          error={name === "" ? undefined : nameProblem}
          onChange={({ target }) => setName(target.value)}
        />
      )}
      <TextField
        label="Amount to give"
        inputMode="decimal"
        placeholder="0.00"
        value={text}
        suffix={token.symbol}
        disabled={isPending}
        hint={
          free === undefined
            ? undefined
            : `Balance: ${formatMoney(free, token)}. It also gets up to a fifth of your gas.`
        }
        error={text === "" ? undefined : amountProblem}
        onChange={({ target }) => setText(target.value)}
      />
      {isReady && !isPending && free !== undefined && free - amount < unfundedCostOf(leases) && (
        <Notice tone="warning">
          The rest of your balance will not last until your own runs reach their time limits.
        </Notice>
      )}
      {error !== null && <PaymentError error={error} />}
      <Button type="submit" variant="primary" busy={isPending} disabled={!isReady}>
        Give
      </Button>
    </form>
  );
}
