"use client";

import type { RunStore } from "@dekuper/client";
import { useMemo } from "react";
import { useKey } from "../key/key-provider.tsx";
import { browserRuns } from "../storage/browser-runs.ts";

/** The runs that this browser has ordered with its key. */
export function useRunStore(): RunStore {
  const { key } = useKey();
  const consumer = key?.account.address;
  return useMemo(() => browserRuns(consumer), [consumer]);
}
