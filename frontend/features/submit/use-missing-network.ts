"use client";

import { type MissingNetwork, missingNetworkOf } from "@dekuper/client";
import { environmentOf, type TaskFile } from "@dekuper/protocol";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { TaskForm } from "./form.ts";
import { inputsOf } from "./inputs.ts";

/** Returns hosts on the Internet that the run seems to need but may not reach. */
export function useMissingNetwork(
  form: TaskForm,
  file: TaskFile | undefined,
  files: readonly File[],
): MissingNetwork | undefined {
  const { data } = useQuery({
    queryKey: ["missing-network", form, files.map(({ name, size }) => [name, size])],
    queryFn: async () => {
      // The program of the template `pytorch` is an input.
      const command = [form.template === "pytorch" ? "train.py" : form.script];
      const task = { command, env: environmentOf(file as TaskFile), network: file?.network };
      return (await missingNetworkOf(task, inputsOf(form, files))) ?? null;
    },
    enabled: file !== undefined,
    placeholderData: keepPreviousData,
  });
  return data ?? undefined;
}
