"use client";

import { type SpendingKey, spendingKeyOf } from "@dekuper/client";
import { createContext, type ReactNode, use, useMemo, useState } from "react";
import { bytesToHex } from "viem";
import { useNetwork } from "../network/network-provider.tsx";
import { keepKey, readKey } from "./kept-key.ts";

interface KeyOfPage {
  /** Orders, reads logs and files, and stops runs without asking a wallet. Undefined before sign-in. */
  readonly key: SpendingKey | undefined;
  /** True if the key can be restored: a second sign-in gave the same one, or its file was saved. */
  readonly isSafe: boolean;
  /** Spends with another key from now on; undefined signs out. */
  setKey(key: SpendingKey | undefined, isSafe?: boolean): void;
}

const KeyContext = createContext<KeyOfPage | undefined>(undefined);

export function useKey(): KeyOfPage {
  const key = use(KeyContext);
  if (key === undefined) throw new Error("useKey needs KeyProvider.");
  return key;
}

/** The spending key of this browser. It stays over a reload. */
export function KeyProvider({ children }: { children: ReactNode }) {
  const { deployment } = useNetwork();
  const [kept, setKept] = useState(() => readKey(deployment));
  const secret = kept?.secret;
  const key = useMemo(() => (secret === undefined ? undefined : spendingKeyOf(secret)), [secret]);
  const isSafe = kept?.isSafe === true;
  const value = useMemo(
    (): KeyOfPage => ({
      key,
      isSafe,
      setKey: (next, isSafe = false) => {
        const kept = next === undefined ? undefined : { secret: bytesToHex(next.reveal()), isSafe };
        keepKey(deployment, kept);
        setKept(kept);
      },
    }),
    [key, isSafe, deployment],
  );
  return <KeyContext value={value}>{children}</KeyContext>;
}
