import { type SpendingKey, spendingKeyOf } from "@dekuper/client/internal/account";
import type { Deployment } from "@dekuper/protocol";
import { createContext, type ReactNode, use, useEffect, useMemo, useState } from "react";
import { bytesToHex } from "viem";
import type { AppNetwork } from "../network/load-network.ts";
import { useNetwork } from "../network/network-provider.tsx";
import {
  eraseKey,
  isKeyStorageEntry,
  readKey,
  readSignedOutKeys,
  type StoredKey,
  storeCurrentKey,
} from "./kept-key.ts";
import { forgetSecrecy, readSecrecy, type Secrecy, storeSecrecy } from "./secrecy.ts";

interface KeyContextValue {
  /** The spending key, which orders, reads and stops runs without wallet prompts. Undefined before sign-in. */
  readonly key: SpendingKey | undefined;
  /** The keys that the current key replaced, oldest first. */
  readonly former: readonly SpendingKey[];
  /** True if the key is known to be restorable: a wallet derived the same key twice, or the user opened its key file. */
  readonly isSafe: boolean;
  /** Whether others can compute the key. */
  readonly secrecy: Secrecy;
  /** The former keys that others can compute, and whose money has not been moved yet. */
  readonly exposedFormer: readonly SpendingKey[];
  /** The keys that are signed out but still stored in this browser. */
  readonly signedOut: readonly SpendingKey[];
  /** Switches all tabs to another key, or signs out if it is undefined. The previous key remains stored in the browser. */
  setKey(key: SpendingKey | undefined, isSafe?: boolean, former?: readonly SpendingKey[]): void;
  setSecrecy(keys: readonly SpendingKey[], secrecy: Secrecy): void;
  /** Deletes keys that are signed out. */
  erase(keys: readonly SpendingKey[]): void;
}

const KeyContext = createContext<KeyContextValue | undefined>(undefined);

export function useKey(): KeyContextValue {
  const key = use(KeyContext);
  if (key === undefined) throw new Error("useKey needs KeyProvider.");
  return key;
}

const secretOf = (key: SpendingKey) => bytesToHex(key.reveal());

const withSignedOutKeys = (deployment: Deployment, current: StoredKey | undefined) => ({
  current,
  others: readSignedOutKeys(deployment, current),
});

/** A lab member's key is not stored, because another account could later serve a page at the same port. */
function signedInKey({ deployment, memberKeys = [] }: AppNetwork): StoredKey | undefined {
  const secret = memberKeys.at(-1);
  return readKey(deployment) ?? (secret && { secret, isSafe: true, former: memberKeys.slice(0, -1) });
}

/** Provides this browser's spending key, which survives a reload and stays in sync across tabs. */
export function KeyProvider({ children }: { children: ReactNode }) {
  const network = useNetwork();
  const { deployment } = network;
  const [{ current, others }, setKept] = useState(() => withSignedOutKeys(deployment, signedInKey(network)));
  useEffect(() => {
    const follow = (): void => setKept(withSignedOutKeys(network.deployment, signedInKey(network)));
    const gone = new AbortController();
    const { signal } = gone;
    addEventListener("storage", ({ key }) => isKeyStorageEntry(key) && follow(), { signal });
    // A page receives no storage events while it is in the back/forward cache.
    addEventListener("pageshow", ({ persisted }) => persisted && follow(), { signal });
    return () => gone.abort();
  }, [network]);
  const secret = current?.secret;
  const key = useMemo(() => (secret === undefined ? undefined : spendingKeyOf(secret)), [secret]);
  const former = useMemo(() => (current?.former ?? []).map(spendingKeyOf), [current]);
  const value = useMemo(
    (): KeyContextValue => ({
      key,
      former,
      secrecy: key === undefined ? "unknown" : readSecrecy(key),
      exposedFormer: former.filter((one) => readSecrecy(one) === "exposed"),
      isSafe: current?.isSafe === true,
      signedOut: others.map((other) => spendingKeyOf(other.secret)),
      setKey: (next, isSafe = false, former = []) => {
        const record = next && { secret: secretOf(next), isSafe, former: former.map(secretOf) };
        setKept(withSignedOutKeys(deployment, storeCurrentKey(deployment, record)));
      },
      setSecrecy: (keys, secrecy) => {
        for (const one of keys) storeSecrecy(one, secrecy);
        setKept((now) => withSignedOutKeys(deployment, now.current));
      },
      erase: (keys) => {
        for (const one of keys) {
          eraseKey(deployment, secretOf(one));
          forgetSecrecy(one);
        }
        setKept((now) => withSignedOutKeys(deployment, now.current));
      },
    }),
    [key, former, current, others, deployment],
  );
  return <KeyContext value={value}>{children}</KeyContext>;
}
