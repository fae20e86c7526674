import { type CommandDefinition, REPEATABLE_OPTION } from "../../context/handler.ts";

export const approveCommand: CommandDefinition = {
  usage: "approve [file] [arguments...]",
  forms: [
    "[options] TASK_FILE | SCRIPT | -- COMMAND...",
    "--repeat RESULT_FOLDER",
    "--list",
    "--revoke [FOLDER]",
  ],
  about: "approve what a task takes from outside its project, or writes there",
  summary: "approve a task's access outside its project",
  examples: ["dekuper approve task.yaml", "dekuper approve --list", "dekuper approve --revoke"],
  options: [
    ["--list", "show what you have approved for each project"],
    ["--revoke", "forget the approvals of a project (default: the one that you are in)"],
    ["--unattended", "approve without a question, in a script that runs only code that you have reviewed"],
    ["--env <name=value>", "set a variable that the task needs, as for a run", REPEATABLE_OPTION],
    ["--repeat", "approve what `dekuper repeat` takes for this run or result folder"],
    ["--slurm", "read the script as sbatch would"],
    ["--commands <file>", "read a list of commands, as for a run"],
  ],
  more: "What you type is granted. What a project's files ask for, such as other folders, your variables and your logins, needs one approval. A run on a terminal asks for it. An unattended run is refused without it. --yes approves nothing.",
  load: async () => (await import("./approve.ts")).approve,
};
