import { type QueryClient, useMutation, useQueryClient } from "@tanstack/react-query";
import { useRef } from "react";

const CHANGING = ["account", "commitments", "runs", "run"];

/** Reads money and runs again. */
export async function readAgain(queries: QueryClient): Promise<void> {
  await Promise.all(CHANGING.map((name) => queries.invalidateQueries({ queryKey: [name] })));
  void queries.invalidateQueries({ queryKey: ["statement"] });
}

/** Runs an action that changes data, once at a time. It reports its progress, and reads money and runs again afterwards. */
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
      await readAgain(queries);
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
