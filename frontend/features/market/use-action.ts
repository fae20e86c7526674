"use client";

import { useMutation, useQueryClient } from "@tanstack/react-query";

/** Runs an action that changes data, reports its progress, and reloads everything afterwards. */
export function useAction<input = void, output = unknown>(
  run: (input: input) => Promise<output>,
  onDone?: (output: output) => void,
) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: run,
    onSuccess: async (output) => {
      await queries.invalidateQueries({ predicate: (query) => query.queryKey[0] !== "network" });
      onDone?.(output);
    },
  });
}
