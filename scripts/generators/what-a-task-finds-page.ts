import { readFile } from "node:fs/promises";
import {
  defaultVariables,
  rdmaVariables,
  reservedVariables,
  sharedGpuVariables,
  taskPaths,
} from "../../oracle/src/cluster/agents/environment.ts";
import { groupVariables } from "../../oracle/src/cluster/agents/group-variables.ts";
import { proxyVariables } from "../../oracle/src/cluster/agents/proxy-variables.ts";
import type { EnvVariableDefinition } from "../../oracle/src/cluster/agents/variable.ts";
import { diskFullGraceMiB, STORAGE_HEADROOM_MIB } from "../../oracle/src/cluster/objects/resources.ts";
import type { TaskSpec } from "../../packages/protocol/src/task/spec.ts";
import { type GeneratedFile, pageHeader, pathOf, table } from "./generated-file.ts";

/** `docs/reference/pod.md`: what every task can rely on. */
export const whatATaskFindsPage: GeneratedFile = {
  path: "docs/reference/pod.md",
  async render() {
    const source = "oracle/src/cluster/agents/environment.ts and the pod agent";
    const defaults = [...defaultVariables, ...rdmaVariables, ...sharedGpuVariables];
    return `${pageHeader("Inside a pod", source)}
Each worker runs your image in a pod of its own, where you can write anywhere and install what you like.

## Folders

${table(["Folder", "What it holds"], folders)}

The command starts in the working folder. If you uploaded no files, it starts in the image's own working directory, whose new files come back in \`private/other/\`.

## What comes back

The result has everything in \`${taskPaths.output}\`, and the new and changed files of the working folder. The provider takes a last copy of these and of
\`${taskPaths.checkpoint}\` however the run ends.

- Worker 0's files are in \`output/\`, worker 1's in \`output/worker-1/\`, and so on.
- An unchanged input comes back only if a symlink in the result points to it, up to 256 MiB.
- These folders are skipped in the working folder: ${await toolFolders()}.
- So are the paths in [\`output.exclude\`](long-runs.md#excluded-paths).
- If a worker's files exceed \`output.maxSize\`, \`${taskPaths.output}\` has priority, and then small files. The result lists what did not fit.

### An incomplete result

A command that exits with 0 has succeeded only if all its work is in the result. Otherwise the run is \`incomplete\`: you get the files that there are, the exit code is 1 with \`RESULT_INCOMPLETE\`, and neither \`after\` nor \`output.folder\` acts on it. That happens if:

- a file did not fit or could not be read, or a folder had too many files, unless it is in \`/tmp\` or excluded;
- a symlink in \`/output\` points elsewhere, except to an input, a checkpoint, a log or an environment's interpreter;
- a new pod did not get a folder such as \`/results\`, and the command has not written it again;
- another worker wrote files to a volume that worker 0's copy lacks, except logs, caches and excluded paths;
- a provider has delivered nothing;
- the search for files outside the output took over two minutes;
- the kernel has killed a process for lack of memory;
- a Python program has failed inside a shell script, [which ignored that](#a-crash-inside-a-script);
- a line of one of your shell scripts could not run, and nothing tests its exit code, unless it is a Slurm script;
- a background process was still writing files ten minutes after the command. One that is idle or only logs is killed without a wait.

### A crash inside a script

A shell script goes on after a failed line, and exits with the code of its last one. Dekuper lets it run as written, but the run is then \`incomplete\`:

\`\`\`text
error: The result is incomplete: \`python3 train.py\` failed with RuntimeError at
  train.py:3, and line 1 of run.sh ignored that.
\`\`\`

An exception, an exit code other than 0 and a segmentation fault all count, also in the background, before \`| tee\`, and under a launcher such as \`torchrun\`. So does a failed \`srun\`. These do not:

| Failure | Example |
| --- | --- |
| The script tests it. | \`python eval.py \\|\\| true\`, \`if python …\`, \`$?\`, \`wait $pid \\|\\| …\`, \`set +e\` |
| It is tried again. | \`until python train.py\`, a loop with \`break\`, the same command succeeding later |
| Another program has started it, and goes on. | \`subprocess.run\`, torchrun's restarts |
| It only installs, signs in or asks. | \`pip install\`, \`wandb login\`, \`python -c "import flash_attn"\` |
| A signal has ended it. | \`timeout 1h python train.py\`, \`kill $server\` |

Other programs than CPython 3.8 or newer are not observed, and neither is \`python -I\`, or a virtual environment of your own whose \`PYTHONPATH\` you have replaced. Begin such a script with \`set -euo pipefail\`.

### The result folder's limit

On your machine, a result folder may grow to eight times \`output.maxSize\` plus 1 GiB for each worker. With \`maxSize: 10Gi\` and two workers, that is 162 GiB. Everything in it counts, including \`earlier-N/\`,
unfinished downloads and your own files. At the limit, downloads fail with \`DISK_FULL\` and no saved file is deleted. Move some files out, or fetch into another folder with \`--to\`.

## The home and temporary folders

What the command writes to \`~\` or \`/tmp\` comes back under \`private/\`, and so does what it writes to a folder of its own or to \`.cache\` in the working folder:

\`\`\`text
train-4a3329cc/private/home/.cache/nanochat/checkpoints/model_000003.pt
train-4a3329cc/private/tmp/eval/scores.json
train-4a3329cc/private/other/results/model.pt
\`\`\`

These files may hold credentials, so only you can open that folder, and \`output.to\` and \`run://\` inputs leave it out. A \`checkpoints\` bucket stores them encrypted.

They use what is left of \`output.maxSize\`. Beyond 100,000 files, the top-level folder with the most files is skipped. So are files that \`setup\` wrote, installed packages,
virtual environments, well-known download caches, folders with a \`CACHEDIR.TAG\`, and sockets. Empty files directly in \`~\` or \`/tmp\` and symlinks that point elsewhere return only to a restart.

**Put large scratch files in \`/var/tmp\`,** because saving takes paid time. The system's folders for state, such as \`/etc\`, \`/var/lib\` and \`/var/tmp\`, never come back. The result names new files there from 1 MiB on, and caches from 64 MiB.

In \`site-packages\` and in the folders for programs, such as \`/usr/share\`, a folder's new files come back if they add up to 1 MiB. Code, and what pip, uv, conda or apt has installed, is left out. \`/usr/src/app\` is an ordinary folder.

## What a new pod finds

After a lost pod, a change of provider or \`--resume\`, each worker finds its saved files where it wrote them, on top of the inputs. They arrive after \`setup\`, so put a
\`git clone\` there rather than in the command.

Files in other folders, such as \`/results\`, return too, if the run has a checkpoint or another saved file to resume from. They may be newer than the checkpoint, so write each under a temporary name and rename it.

## A full disk

\`df\` shows the machine's disk, and writes do not fail at your limit. Instead, once the task's files exceed \`storage\`, including caches and packages, the command [is signalled](long-runs.md#signals) and the run fails.
To save its work, it may write as much as \`storage\` again (at least ${diskFullGraceMiB({ storageMiB: 0 })} MiB, at most ${diskFullGraceMiB({ storageMiB: Number.MAX_SAFE_INTEGER }) / 1024} GiB) before it is killed.

If a pod suddenly exceeds the \`storage\` of all workers by ${STORAGE_HEADROOM_MIB / 1024} GiB, as with one huge \`fallocate\`, Kubernetes deletes it, and only earlier copies come back.

## Installing things

\`setup\` runs once in each pod before the command, and counts towards the time limit:

\`\`\`yaml
setup: |
  apt-get update && apt-get install -y git
  pip install -r requirements.txt
command: python3 train.py
network: "*"
\`\`\`

If a line fails, the run ends with its exit code. What \`setup\` exports or activates also applies to the command, ssh and \`dekuper shell\`, unless it ends with \`exec\` or
sets its own \`trap ... EXIT\`. A \`cd\` does not carry over.

## Who you are

You are the image's user, which is usually root. Root has no rights outside the pod: \`apt-get\`, \`pip\` and \`tar\` work, but \`mount\`, \`sudo\` and switching users do not. Root cannot write into a read-only folder either, so GNU \`tar\` fails on an archive that has one.
A provider without user namespaces runs every image as user 1000, which can write to the folders above and use \`pip\`, but not \`apt-get\`.

## Variables

Dekuper always sets these. The values shown are for worker 0 of 2, with 8 GPUs each:

${table(["Name", "Value", "Meaning"], reservedVariables.map(row))}

In [a task with roles](../guides/roles.md), those describe one replica's own workers, and it also gets:

${table(
  ["Name", "Meaning"],
  groupVariables.map(({ name, text }) => [`\`${name}\``, text]),
)}

You can override the rest in \`env\`:

${table(["Name", "Value", "Effect"], defaults.filter((variable) => !isForMpi(variable)).map(row))}

Further variables let \`mpirun\` start on all workers, as root and without ssh: ${namesOf(defaults.filter(isForMpi))}.

\`HOME\`, \`USER\` and \`PATH\` come from the image, if it sets them. [\`dekuper.torch\`](../guides/several-providers.md) is appended to \`PYTHONPATH\`, so keep
\`:$PYTHONPATH\` if your command sets that variable.

Without a real GPU, a task with several workers or simulated GPUs gets \`ACCELERATE_USE_CPU=true\`, so that Accelerate and Trainer train one model together.

A task with [a network](../concepts/networking.md) also gets the proxy's settings in ${namesOf(proxyVariables)}.
`;
  },
};

const folders: readonly (readonly string[])[] = [
  [
    `\`${taskPaths.input}\`, \`/workspace\``,
    "The working folder, with your inputs. An image's own files in `/workspace` stay, except NVIDIA's samples.",
  ],
  [`\`${taskPaths.output}\``, "Results"],
  [`\`${taskPaths.checkpoint}\``, "[Checkpoints](../concepts/checkpoints.md) for the next attempt"],
  ["`/dev/shm`", "Shared memory, sized by `shm`"],
  ["`~`, `/tmp`", "[Private files](#the-home-and-temporary-folders)"],
  ["Anywhere else", "[Private files](#the-home-and-temporary-folders) too, except in the system's folders"],
];

const example = {
  workers: 2,
  command: ["torchrun"],
  grace: 30,
  resources: { gpus: 8, vCpus: 64 },
} as TaskSpec;
const place = { taskId: "0x...", attempt: 1, rank: 0, addresses: ["10.0.0.1", "10.0.0.2"] } as const;

const row = ({ name, text, value }: EnvVariableDefinition): string[] => [
  `\`${name}\``,
  `\`${value(example, place)}\``,
  text,
];

const isForMpi = ({ name }: EnvVariableDefinition): boolean => /^(OMPI|PRTE)_/.test(name);

const namesOf = (variables: readonly EnvVariableDefinition[]): string =>
  variables.map(({ name }) => `\`${name}\``).join(", ");

/** The agent's list. */
async function toolFolders(): Promise<string> {
  const source = await readFile(pathOf("agent/internal/sealed/listing.go"), "utf8");
  const list = /madeByTools = \[\]string\{(.*)\}/.exec(source)?.[1];
  if (list === undefined) throw new Error("agent/internal/sealed/listing.go has no list madeByTools");
  return list.replaceAll('"', "`");
}
