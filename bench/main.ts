/**
 * Measures the market: `npm run bench [-- NAME...] [--runs N] [--rounds N] [--data FOLDER] [--json] [--write]`. A name is a bench, such as `across`, or one of its
 * parts, such as `across/link`; without a name it measures everything. Prints tables, or with `--json` one JSON value on stdout. `--write`
 * rewrites the parts' sections of docs/reference/benchmarks.md.
 */
import { parseArgs } from "node:util";
import { cleanUpOnSignal } from "./clean-up.ts";
import { writeSection } from "./page.ts";
import { figuresByBench, type Part, type Size, selectParts } from "./parts.ts";

const { parts, size, json, write } = readArguments();
cleanUpOnSignal();
const measured: (readonly [string, object])[] = [];
for (const { name, measure } of parts) {
  const { figures, section } = await measure(size);
  measured.push([name, figures]);
  if (section === undefined) continue;
  if (!json) console.log(`\n${section.title}\n\n${section.table}\n\n${section.method}\n`);
  if (write) await writeSection(name, section);
}
if (json) console.log(JSON.stringify(figuresByBench(measured)));

function readArguments(): { parts: readonly Part[]; size: Size; json: boolean; write: boolean } {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        json: { type: "boolean", default: false },
        write: { type: "boolean", default: false },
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
