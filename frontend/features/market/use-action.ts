import { useMutation, useQueryClient } from "@tanstack/react-query";

const CHANGING = ["account", "commitments", "runs", "run"];

/** Runs an action that changes data, reports its progress, and reads money and runs again afterwards. */
export function useAction<input = void, output = unknown>(
  run: (input: input) => Promise<output>,
  onDone?: (output: output) => void,
) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: run,
    onSuccess: async (output) => {
      await Promise.all(CHANGING.map((name) => queries.invalidateQueries({ queryKey: [name] })));
      void queries.invalidateQueries({ queryKey: ["statement"] });
      onDone?.(output);
    },
  });
}
