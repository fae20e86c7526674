import type { CommandDefinition } from "../../context/handler.ts";

/** The flags of `dekuper run` that would change a repeat's files or packages, or that mean an earlier run of their own. */
const OTHER_FLAG =
  /--(input|with|extra|apt|setup|image-torch|ask-network|slurm|save|resume|earlier|previous|trust-saved)(?![\w-])/;

export const repeatCommand = (runOptions: NonNullable<CommandDefinition["options"]>): CommandDefinition => ({
  usage: "repeat <run> [arguments...]",
  forms: ["[options] RUN [-- ARGUMENTS...]", "[options] RESULT_FOLDER"],
  about: "launch a run again with the code, variables and package versions that it had",
  summary: "launch a run again, with the same code and versions",
  examples: [
    "dekuper repeat train --dry-run",
    "dekuper repeat train -- --epochs 2",
    "dekuper repeat train --sweep seed=1,2,3",
    "dekuper repeat ./train-1234abcd --files ~/study --env HF_TOKEN",
  ],
  options: [
    ["--files <folder>", "a copy of the project, for large files that the record only lists"],
    ...runOptions.filter((option) => typeof option === "string" || !OTHER_FLAG.test(option[0])),
  ],
  more: "It names what it cannot restore, and asks before it launches without. A result folder from somebody else needs your approval for all that it takes from this machine. The new run is called NAME-repeat, and publishes nothing.",
  load: async () => (await import("./repeat.ts")).repeat,
});
