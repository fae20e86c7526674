import { FINDING_RULES } from "../../packages/protocol/src/findings/kinds.ts";
import type { FindingRule } from "../../packages/protocol/src/findings/rule.ts";
import { type GeneratedFile, pageHeader } from "./generated-file.ts";

const CONSEQUENCE_LABELS = { ask: "question", refuse: "refusal", end: "end of the run" } as const;

export const findingsPage: GeneratedFile = {
  path: "docs/reference/findings.md",
  render: () => `${pageHeader("Findings", "packages/protocol/src/findings/")}
A finding is a mistake or a risk that stops a launch before anything is uploaded or paid. Correct it, or allow its kind:

\`\`\`console
$ dekuper run train.py --sweep lr=0.1,0.01 --allow sweep-not-read
\`\`\`

A *refusal* ends in the error \`LAUNCH_REFUSED\`. A *question* is asked at a terminal, and is a refusal where nobody can answer it. \`--yes\` agrees only to the price.
The SDK has the options \`allow\` and \`confirmFindings\`, Python has \`allow\`, and the app offers **Run anyway**. \`dekuper plan --json\` lists a task's \`findings\`.

## About the task

A task file may allow these itself, as in \`allow: [sweep-not-read]\`.

${table(({ about, consequence }) => about === "task" && consequence !== "end")}

## While a run trains

The provider finds these by itself, also while your machine is off. Allow them in the same ways, and it only warns.

${table(({ consequence }) => consequence === "end")}

## About access

Only the user who launches the task can allow these.

${table(({ about }) => about === "access")}
`,
};

function table(isListed: (rule: FindingRule) => boolean): string {
  const rows = Object.entries(FINDING_RULES)
    .filter(([, rule]) => isListed(rule))
    .map(
      ([kind, { consequence, summary }]) =>
        `| \`${kind}\` | ${CONSEQUENCE_LABELS[consequence]} | ${summary} |`,
    );
  return ["| Kind | Consequence | What was found |", "| --- | --- | --- |", ...rows].join("\n");
}
