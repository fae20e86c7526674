import { shellQuote } from "@dekuper/protocol";
import type { User } from "../../test/kit/user.ts";
import { numberIn } from "../report.ts";
import type { Cost, Probe } from "./probe.ts";

/** RUN is the id of the real run, and FOLDER is its result. `live` runs from the line that launches it until `stop`. */
const COMMANDS = [
  "status",
  "list",
  "list --json",
  "list --name small",
  "show small",
  "show RUN",
  "logs RUN",
  "attach RUN",
  "fetch RUN",
  "verify FOLDER",
  "gpus",
  "plan task.yaml",
  "run task.yaml",
  "repeat RUN",
  "show RUN small",
  "run live.yaml --detach",
  "shell live -- true",
  "stats live",
  "cp job.sh live:copy.sh",
  "extend live 1m",
  "stop live",
  "delete live",
  "volume list",
  "copies list",
  "account show",
  "account statement",
  "account withdraw 0.01",
  "allowance list",
  "trust show",
  "market show",
];

const PYTHON_CALLS = [
  "plan('task.yaml')",
  "find('small').show()",
  "find(RUN).metrics()",
  "find(RUN).fetch()",
  "run('task.yaml').wait()",
];

export const COMMAND_PROBES: readonly Probe[] = [
  ...COMMANDS.map(
    (command): Probe => ({
      label: `\`dekuper ${command}\``,
      measure: ({ project, real }) =>
        costOf(project, command.replace("RUN", real.id).replace("FOLDER", shellQuote(real.folder))),
    }),
  ),
  {
    label: "`dekuper list` on a new machine",
    measure: ({ project }) => costOf(project.otherMachine(), "list"),
  },
];

export const PYTHON_PROBES: readonly Probe[] = PYTHON_CALLS.map((call) => ({
  label: `Python: \`${call}\``,
  measure: async ({ project, real }) => {
    const code = `import os, dekuper
RUN, before = "${real.id}", os.times()
dekuper.${call}
user, system, child_user, child_system, real = (now - then for now, then in zip(os.times(), before))
print(f"real {real:.3f} user {user + child_user:.3f} system {system + child_system:.3f}")`;
    return costIn(await project.python(code).output());
  },
}));

async function costOf(user: User, command: string): Promise<Cost> {
  const timed = `TIMEFORMAT='real %R user %U system %S'; { time dekuper --yes ${command}; } 2>&1`;
  return costIn(await user.shell(timed).output());
}

function costIn(output: string): Cost {
  const times = output.slice(output.lastIndexOf("real "));
  const msOf = (name: string): number => 1000 * numberIn(times, new RegExp(`${name} ([\\d.]+)`));
  return { wall: msOf("real"), cpu: msOf("user") + msOf("system") };
}
