import { type QueryClient, useMutation, useQueryClient } from "@tanstack/react-query";
import { useRef } from "react";

const QUERY_KEYS_TO_REFRESH = ["account", "allowances", "commitments", "runs", "run"];

/** Invalidates the queries for balances and runs, so that they are fetched again. */
export async function refreshAccountQueries(queries: QueryClient): Promise<void> {
  await Promise.all(QUERY_KEYS_TO_REFRESH.map((name) => queries.invalidateQueries({ queryKey: [name] })));
  void queries.invalidateQueries({ queryKey: ["statement"] });
}

/** Wraps an action in a mutation that ignores calls while it is running, and refreshes balances and runs on success. */
export function useAction<input = void, output = unknown>(
  run: (input: input) => Promise<output>,
  onDone?: (output: output) => unknown,
) {
  const queries = useQueryClient();
  // `isPending` disables a button too late for a fast double click.
  const isRunning = useRef(false);
  const mutation = useMutation({
    mutationFn: run,
    onSettled: () => {
      isRunning.current = false;
    },
    onSuccess: async (output) => {
      await refreshAccountQueries(queries);
      await onDone?.(output);
    },
  });
  const mutate = (input: input): void => {
    if (isRunning.current) return;
    isRunning.current = true;
    mutation.mutate(input);
  };
  return { ...mutation, mutate };
}
