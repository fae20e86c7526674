"use client";

import { formatMoney } from "@dekuper/protocol";
import Link from "next/link";
import { useState } from "react";
import button from "../../ui/button.module.css";
import { Button } from "../../ui/button.tsx";
import { useAccountInfo, useToken } from "../market/market-queries.ts";
import { useKey } from "./key-provider.tsx";
import { SignInDialog } from "./sign-in-dialog.tsx";

/** Shows the balance, or a button to sign in. */
export function AccountButton() {
  const { key } = useKey();
  const token = useToken();
  const { data: account } = useAccountInfo();
  const [open, setOpen] = useState(false);
  const hasMoney = token !== undefined && account !== undefined;
  // The dialog stays open between signing in and adding money.
  return (
    <>
      {key === undefined ? (
        <Button size="small" variant="primary" onClick={() => setOpen(true)}>
          Sign in
        </Button>
      ) : (
        <Link href="/account" className={button.button} data-variant="secondary" data-size="small">
          <span className="visually-hidden">Balance </span>
          {hasMoney ? formatMoney(account.free, token) : "…"}
        </Link>
      )}
      <SignInDialog open={open} onAdded={() => setOpen(false)} onClose={() => setOpen(false)} />
    </>
  );
}
