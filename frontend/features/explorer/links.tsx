import type { SearchMatch } from "@dekuper/client/internal/explorer";
import { explorerUrl } from "@dekuper/protocol";
import Link from "next/link";
import type { Hex } from "viem";
import { HexText } from "../../ui/address.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { useNetwork } from "../network/network-provider.tsx";
import styles from "./explorer.module.css";

export const pathOf = ({ kind, id }: SearchMatch): string => `/${kind}s/${id}`;

/** Links to the page of a task, a node or an account, by its name or else by its shortened id. */
export function ExplorerLink(subject: SearchMatch) {
  return (
    <Link href={pathOf(subject)} title={subject.id} prefetch={false}>
      {subject.name ? <bdi>{subject.name}</bdi> : <code className={styles.id}>{shortHex(subject.id)}</code>}
    </Link>
  );
}

/** Links a transaction to the chain's block explorer. If the network file names none, a click copies the hash. */
export function TransactionLink({ hash }: { hash: Hex }) {
  const href = explorerUrl(useNetwork(), "tx", hash);
  if (href === undefined) return <HexText value={hash} label="transaction" />;
  return (
    <a href={href} title={hash} target="_blank" rel="noreferrer">
      <span className="visually-hidden">Transaction </span>
      <code className={styles.id}>{shortHex(hash)}</code>
    </a>
  );
}
