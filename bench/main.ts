/** Runs the benchmarks of docs/reference/benchmarks.md. */
import { parseArgs } from "node:util";
import { cleanUpOnSignal } from "./clean-up.ts";
import { writeSection } from "./page.ts";
import { type Part, type Size, selectParts } from "./parts.ts";

const HELP = `Usage: npm run bench -- [NAME...] [OPTIONS]

A name is a part, such as across/link, or all parts of a bench, such as across.
Without a name, everything runs.

  --runs N, --rounds N  how often a measurement repeats
  --data FOLDER         a data set for tune; can be repeated
  --json                print all figures, by the name of their part
  --write               rewrite the sections of docs/reference/benchmarks.md

Parts:`;

const { parts, size, json, write, help } = readArguments();
if (help) {
  console.log([HELP, ...parts.map(({ name }) => `  ${name}`)].join("\n"));
  process.exit(0);
}
cleanUpOnSignal();
const measured: Record<string, object> = {};
for (const { name, measure } of parts) {
  const { figures, section } = await measure(size);
  measured[name] = figures;
  if (section === undefined) continue;
  if (!json) console.log(`\n${section.title}\n\n${section.table}\n\n${section.method}\n`);
  if (write) await writeSection(name, section);
}
if (json) console.log(JSON.stringify(measured));

function readArguments(): {
  parts: readonly Part[];
  size: Size;
  json: boolean;
  write: boolean;
  help: boolean;
} {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        json: { type: "boolean", default: false },
        write: { type: "boolean", default: false },
        help: { type: "boolean", default: false },
        runs: { type: "string" },
        rounds: { type: "string" },
        data: { type: "string", multiple: true },
      },
    });
    const size = { runs: countOf("--runs", values.runs, 0), rounds: countOf("--rounds", values.rounds, 1) };
    return { ...values, parts: selectParts(positionals), size: { ...size, data: values.data } };
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exit(2);
  }
}

function countOf(flag: string, text: string | undefined, above: number): number | undefined {
  if (text === undefined) return undefined;
  const count = Number(text);
  if (Number.isInteger(count) && count > above) return count;
  throw new RangeError(`${flag}: got ${text}, expected a whole number above ${above}.`);
}
