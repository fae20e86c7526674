import { stringify } from "yaml";
import { MAX_MESH_WORKERS, MAX_SEATS } from "../../packages/protocol/src/task/group.ts";
import { taskFileJsonSchema } from "../../packages/protocol/src/task-file/task-file.ts";
import { MAX_SECRETS } from "../../packages/protocol/src/wire/channels.ts";
import { type GeneratedFile, pageHeader, table } from "./generated-file.ts";

/** The part of a JSON Schema that a reader needs. */
interface Field {
  readonly description?: string;
  readonly examples?: readonly unknown[];
  readonly enum?: readonly string[];
  readonly properties?: Readonly<Record<string, Field>>;
}

const COMMANDS = `## Commands

\`\`\`yaml
command: python3 train.py                  # a shell script
command: [python3, train.py]               # one program, without a shell
commands: [nvidia-smi, python3 train.py]   # lines that stop at the first failure
\`\`\`

A command fails as soon as one of its steps does, even before \`| tee\` or \`&&\`, and so does \`setup\`. A pipe that its reader closes, as in \`yes | head\`, is no failure, nor is a condition, as in \`[ -f x ] && …\` or \`… && break\`.
Add \`|| true\` to an optional step, or \`set +e\` to turn the rule off. It does not reach into background jobs, script files or the steps inside \`$(...)\`, and files of SkyPilot and dstack keep their own rules. A Python program that crashes there still makes the run [incomplete](pod.md#a-crash-inside-a-script).

A list is read as lines if its first item contains a space or is a
program that people run alone, such as \`nvidia-smi\`. Under \`commands\`, later items that look like command lines count too. To be sure, make \`set -e\` the first item.

Scripts run in the image's \`sh\`, or in bash if they use features such as \`source\`, \`[[\`, arrays or \`pipefail\`. A \`#!\` line chooses the program and its options.
If the image lacks that shell, \`sh\` is used.`;

const VARIABLES = `## Variables

\`\`\`yaml
envFile: .env
env:
  EPOCHS: 3
  LAYERS: q_proj,v_proj
  HF_TOKEN: # from your shell
\`\`\`

Values under \`env\` are not expanded, so a launch asks before it passes \`$NAME\` on as it is. A variable that nothing sets is refused. Inside \`{ }\` or \`[ ]\`, quote a value that contains commas.

A \`.env\` file follows python-dotenv's rules:

\`\`\`text
export A=abc#123 # a comment
B="quoted values may
span lines"
C=\${BASE}/train   # from an earlier line or file, or your shell, even in quotes
D=\${BASE:-/data}  # with a default
E=pa$sword        # not expanded
\`\`\`

**Logs mask up to ${MAX_SECRETS} secrets**, including each of their lines and their shell, JSON and URL encodings. A variable is a secret if its name
suggests it, like \`HF_TOKEN\`, or if its value looks like a token, a password or a URL with credentials. Secrets in \`command\`, \`setup\`, inputs' URLs and [uploaded files](projects.md#files-with-tokens) count too, and are copied into \`MASKED_IN_*\` variables.

This is a heuristic, so check the plan. Values under 6 characters are not masked, nor are plain settings such as numbers, paths and model names. Passwords in your files and the output of
\`dekuper shell\` are not masked either.`;

const ROLES = `## Roles

\`\`\`yaml
image: python:3.15
budget: 200
resources: { duration: 12h }
roles:
  trainer: # the first role leads
    resources: { gpu: 8x H100 }
    env: [WANDB_API_KEY]
    inputs: [train.py, data]
    command: torchrun train.py
  rollout:
    replicas: 2-8 # rollout-0, rollout-1, ...
    interruptible: true
    resources: { gpu: 24GB+ }
    inputs: [serve.py]
    command: python3 serve.py
\`\`\`

A task has at least two roles, or none. A role's name has up to 24 lower-case letters, digits and hyphens, and begins with a letter. The first role is the *lead*: it has one replica, and its outcome is the run's.

### What a role overrides

A role inherits each top-level field that it does not set itself. These fields have more rules:

| Field | In a role |
| --- | --- |
| \`env\`, \`resources\`, \`output\` | Merged with the top level's, key by key. Any other list or map, such as \`inputs\`, \`envFile\` or \`network\`, replaces the top level's. |
| \`resources.duration\` | Default: the lead's. \`--duration\` sets it for all roles. |
| \`resources.gpu: 0\` | Also drops the top level's \`cuda\`, \`capability\` and \`interconnect\`. |
| \`template\` | One that has an image, such as \`pytorch\`, replaces the top level's \`image\`. |
| \`workers\` | The workers of each replica, all at one provider. It takes no range. |
| \`rate\` | Limits each replica, and not their sum. |
| \`output.to\`, \`output.folder\`, \`output.publicLog\` | Only the lead inherits them. Another role can set its own. |
| \`name\`, \`budget\`, \`notify\` | Refused. They belong to the whole run, at the top level. |
| \`providers\`, \`keep\`, \`after\` | Refused, also at the top level. |

Flags such as \`--gpu\` and \`--image\` change the top level, so a role that sets the field keeps its own value, and the plan says so.

### Replicas

| \`replicas\` | Names | What starts with the lead |
| --- | --- | --- |
| not set | \`rollout\` | the one replica |
| \`3\` | \`rollout-0\` to \`rollout-2\` | all three |
| \`2-8\` | \`rollout-0\` to \`rollout-7\` | two; the others join when there is room, if the budget covers them |
| \`0-8\` | \`rollout-0\` to \`rollout-7\` | none; all join later |

Each replica is a run of its own, called \`NAME-rollout-0\`, with its own provider, saves, log and result. Other members reach its first worker as \`rollout-0\`, and its next ones as \`rollout-0-w1\` and so on.
\`NODE_RANK\`, \`NNODES\` and \`MASTER_ADDR\` cover only the replica's own workers. A task can have ${MAX_SEATS} replicas and ${MAX_MESH_WORKERS} workers in all.

### Secrets and files

A role's providers get the top level's variables and files, plus the role's own. **So put a secret under the role that needs it**, and not at the top level.
Each replica has its own key, and its own copy of its inputs and saves. Members share no disk.

| File | Which roles get it |
| --- | --- |
| The task file | None, even if it lies in a folder under \`inputs\` |
| A role's \`envFile\` | No other role |
| A file that one role names, in a folder that another role uploads | Only the first, unless the top level names it too, or it is code that the other role runs |
| Cached inputs and downloads | Only the role that brought them |
| A named volume | Each role that mounts it, as the last run left it. Members do not see each other's writes. |`;

/** `docs/reference/task-file.md`: every field of a task file, from its schema. */
export const taskFilePage: GeneratedFile = {
  path: "docs/reference/task-file.md",
  render: () => `${pageHeader("The task file", "packages/protocol/src/task-file/task-file.ts")}
A task file is YAML. It needs only a command, an image and a time limit:

\`\`\`yaml
image: python:3.15
command: python3 train.py --epochs 3
inputs: [train.py, data]
resources: { gpu: H100 or A100 80GB, memory: 64GB, duration: 6h }
\`\`\`

Commands and variables need no quotes. \`64GB\`, \`64Gi\` and \`64g\` mean the same, and other tools' field names, such as \`gpus\` or \`environment\`, work too.
Task files and \`.env\` files can have up to 1 MiB. Like package lists, they must be UTF-8, or UTF-16 as Windows saves it. Indent YAML with spaces.

## Fields

${table(["Field", "What it sets", "Examples"], rowsOf("", taskFileJsonSchema() as Field))}

${COMMANDS}

${VARIABLES}

${ROLES}
`,
};

const asYaml = (value: unknown) => stringify(value, { collectionStyle: "flow", lineWidth: 0 }).trim();

function rowsOf(parent: string, { properties = {} }: Field): string[][] {
  return Object.entries(properties).flatMap(([name, field]) => {
    const path = `${parent}${name}`;
    const examples = (field.examples ?? field.enum ?? [])
      .map((example) => `\`${asYaml(example)}\``)
      .join(", ");
    return [[`\`${path}\``, field.description ?? "", examples], ...rowsOf(`${path}.`, field)];
  });
}
