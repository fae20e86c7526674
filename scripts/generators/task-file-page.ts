import { stringify } from "yaml";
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

A script of several lines exits with the code of its last line, unless it begins with \`set -e\`. A list is read as lines if its first item contains a space or is a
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

Values under \`env\` are not expanded, so \`$NAME\` stays as it is. Inside \`{ }\` or \`[ ]\`, quote a value that contains commas.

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
suggests it, like \`HF_TOKEN\`, or if its value looks like a token, a password or a URL with credentials. Secrets in \`command\`, \`setup\` and inputs' URLs count too, and are copied into \`MASKED_IN_*\` variables.

This is a heuristic, so check the plan. Values under 6 characters are not masked, nor are plain settings such as numbers, paths and model names. Secrets in your files and the output of
\`dekuper shell\` are not masked either.`;

/** `docs/reference/task-file.md`: every field of a task file, from its schema. */
export const taskFilePage: GeneratedFile = {
  path: "docs/reference/task-file.md",
  render: () => `${pageHeader("The task file", "packages/protocol/src/task-file/task-file.ts")}
A task file is YAML. It needs only a command, an image and a time limit:

\`\`\`yaml
image: python:3.13
command: python3 train.py --epochs 3
inputs: [train.py, data]
resources: { gpu: H100 or A100 80GB, memory: 64GB, duration: 6h }
\`\`\`

Commands and variables need no quotes. \`64GB\`, \`64Gi\` and \`64g\` mean the same, and other tools' field names, such as \`gpus\` or \`environment\`, work too.
Task files and \`.env\` files can be UTF-8 or UTF-16, and up to 1 MiB.

## Fields

${table(["Field", "What it sets", "Examples"], rowsOf("", taskFileJsonSchema() as Field))}

${COMMANDS}

${VARIABLES}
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
