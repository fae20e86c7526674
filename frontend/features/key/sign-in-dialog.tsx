import dynamic from "next/dynamic";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Empty, Skeleton } from "../../ui/page.tsx";
import type { Need } from "../account/add-money.tsx";
import { useKey } from "./key-provider.tsx";

const SignInSteps = dynamic(async () => (await import("./sign-in-steps.tsx")).SignInSteps, {
  loading: () => <Skeleton height="10rem" />,
});

/** Signs in if necessary, and then adds money. */
export function SignInDialog({ open, onClose, ...steps }: Need & { open: boolean; onClose: () => void }) {
  return (
    <Dialog
      open={open}
      title={useKey().key === undefined ? "Sign in" : steps.isGasOnly ? "Add gas" : "Add money"}
      onClose={onClose}
    >
      <SignInSteps {...steps} />
    </Dialog>
  );
}

/** Stands in for what only the owner of a key can see. */
export function SignInFirst({ title }: { title: string }) {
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
