"use client";

import { type RunRef, shortfallOfRunning, shortfallWords } from "@dekuper/client";
import type { Token } from "@dekuper/protocol";
import { Notice } from "../../ui/notice.tsx";
import { useCommitments } from "../market/market-queries.ts";

/** Warns for as long as the balance ends before a running run does. */
export function BalanceNotice({ run, token }: { run: RunRef; token: Token }) {
  const { data: commitments } = useCommitments();
  const shortfall = commitments && shortfallOfRunning(commitments, run.leases);
  return shortfall && <Notice tone="warning">{shortfallWords(shortfall, token)}</Notice>;
}
