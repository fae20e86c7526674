"use client";

import {
  commandWords,
  type FoundOffer,
  newSpendingKey,
  prepareTask,
  shortfallOf,
  shortfallWords,
  warningsOf,
} from "@dekuper/client";
import type { TaskFile } from "@dekuper/protocol";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useMarket } from "../market/market-provider.tsx";
import { useCommitments, useToken } from "../market/market-queries.ts";
import type { TaskForm } from "./form.ts";
import { inputsOf } from "./inputs.ts";

/** What the user must know before the order. */
export interface Briefing {
  readonly command: string;
  /** Maximum size of each worker's output, in bytes. */
  readonly maxOutputBytes: number;
  readonly warnings: readonly string[];
}

/** Returns the command that the form's run will start at the provider of `best`, and what may go wrong. */
export function useBriefing(
  form: TaskForm,
  file: TaskFile | undefined,
  files: readonly File[],
  best: FoundOffer | undefined,
): Briefing | undefined {
  const market = useMarket();
  const token = useToken();
  const { data: commitments } = useCommitments();
  const { data: task } = useQuery({
    queryKey: ["briefing", form, files.map(({ name, size }) => [name, size])],
    queryFn: async () => {
      // Nothing is sent, so any key will do.
      const settings = { network: market.network, token: await market.token(), key: newSpendingKey() };
      const prepared = await prepareTask({
        ...settings,
        file: file as TaskFile,
        inputs: inputsOf(form, files),
      });
      const { spec, order, commandText, secrets, warnings } = prepared;
      return { spec, order, commandText, secrets, warnings };
    },
    enabled: file !== undefined,
    retry: false,
    gcTime: 0,
    placeholderData: keepPreviousData,
  });
  if (file === undefined || task === undefined) return undefined;
  const shortfall =
    best && commitments && shortfallOf(commitments, { ...task.order, ratePerHour: best.ratePerHour });
  return {
    command: commandWords(task),
    maxOutputBytes: task.spec.output.maxBytes,
    warnings: [
      ...warningsOf(task, best ? [best] : []).map(({ message }) => message),
      ...(shortfall && token ? [shortfallWords(shortfall, token)] : []),
    ],
  };
}
