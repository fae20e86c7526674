import { type SpendingKey, spendingKeyOf } from "@dekuper/client";
import { createContext, type ReactNode, use, useMemo, useState } from "react";
import { bytesToHex } from "viem";
import { useNetwork } from "../network/network-provider.tsx";
import { type KeptKey, keepKey, readKey } from "./kept-key.ts";

interface KeyOfPage {
  /** Orders, reads logs and files, and stops runs without asking a wallet. Undefined before sign-in. */
  readonly key: SpendingKey | undefined;
  /** The keys that it has replaced, oldest first. */
  readonly former: readonly SpendingKey[];
  /** True if the key can be restored: its wallet has given it twice, or its file was saved. */
  readonly isSafe: boolean;
  /** Spends with another key from now on; undefined signs out. */
  setKey(key: SpendingKey | undefined, isSafe?: boolean, former?: readonly SpendingKey[]): void;
}

const KeyContext = createContext<KeyOfPage | undefined>(undefined);

export function useKey(): KeyOfPage {
  const key = use(KeyContext);
  if (key === undefined) throw new Error("useKey needs KeyProvider.");
  return key;
}

const secretOf = (key: SpendingKey) => bytesToHex(key.reveal());

/** The spending key of this browser. It stays over a reload. */
export function KeyProvider({ children }: { children: ReactNode }) {
  const { deployment } = useNetwork();
  const [kept, setKept] = useState(() => readKey(deployment));
  const secret = kept?.secret;
  const key = useMemo(() => (secret === undefined ? undefined : spendingKeyOf(secret)), [secret]);
  const value = useMemo(
    (): KeyOfPage => ({
      key,
      former: (kept?.former ?? []).map(spendingKeyOf),
      isSafe: kept?.isSafe === true,
      setKey: (next, isSafe = false, former = []) => {
        const more = former.length > 0 ? { former: former.map(secretOf) } : {};
        const record: KeptKey | undefined = next && { secret: secretOf(next), isSafe, ...more };
        keepKey(deployment, record);
        setKept(record);
      },
    }),
    [key, kept, deployment],
  );
  return <KeyContext value={value}>{children}</KeyContext>;
}
