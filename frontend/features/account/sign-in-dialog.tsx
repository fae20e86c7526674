import dynamic from "next/dynamic";
import { useEffect, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Empty, Skeleton } from "../../ui/page.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useCommitments } from "../market/market-queries.ts";
import type { DepositRequest } from "./deposit-request.ts";
import { useIsClosedAllowance } from "./use-closed-allowance.ts";

const SignInSteps = dynamic(async () => (await import("./sign-in-steps.tsx")).SignInSteps, {
  loading: () => <Skeleton height="10rem" />,
});

/** A dialog that signs the user in if needed, then asks for a deposit. Signing in with a funded key also calls `onAdded`. */
export function SignInDialog({
  open,
  onClose,
  ...steps
}: DepositRequest & { open: boolean; onClose: () => void }) {
  const { key } = useKey();
  const step = useRotationStep();
  const isClosed = useIsClosedAllowance();
  const adding = step ? "Replace your key" : steps.isGasOnly ? "Add gas" : "Add money";
  const hasMoney = Boolean(useCommitments().data?.free);
  const [beganSignedOut, setBeganSignedOut] = useState(false);
  const isSignIn = open && (beganSignedOut || key === undefined);
  if (isSignIn !== beganSignedOut) setBeganSignedOut(isSignIn);
  const { onAdded } = steps;
  useEffect(() => void (isSignIn && hasMoney && onAdded?.()), [isSignIn, hasMoney, onAdded]);
  return (
    <Dialog
      open={open}
      title={key === undefined ? "Sign in" : isClosed ? "Closed allowance" : adding}
      onClose={onClose}
    >
      <SignInSteps {...steps} />
    </Dialog>
  );
}

/** A sign-in prompt, shown in place of content that only the key's owner can see. */
export function SignInPrompt({ title }: { title: string }) {
  const [open, setOpen] = useState(false);
  return (
    <>
      <Empty
        title={title}
        action={
          <Button variant="primary" onClick={() => setOpen(true)}>
            Sign in
          </Button>
        }
      >
        Your wallet or your key file opens your runs in any browser.
      </Empty>
      <SignInDialog open={open} onClose={() => setOpen(false)} />
    </>
  );
}
