import { runInputsOf } from "./run-inputs.ts";
import type { ProviderFetchedSource } from "./source.ts";

/** The output of an earlier run, or a path in it. */
export const earlierRunSource: ProviderFetchedSource = {
  pattern: /^run:\/\//,
  usage: "run://RUN/FOLDER",
  pin: async (input, { file, runs, signal }) => ({
    earlier: await runInputsOf({ name: file.name, inputs: [input] }, runs, signal),
  }),
};
