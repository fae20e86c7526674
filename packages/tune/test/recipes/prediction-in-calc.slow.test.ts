/** Real LibreOffice opens the CSV file of a prediction. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { pathToFileURL } from "node:url";
import Papa from "papaparse";
import { unless } from "../../../../test/lib/needs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { stage, tunedWith } from "./tuned-runs.ts";

const SEPARATORS = { comma: ",", semicolon: ";", tab: "\t", bar: "|" };
/** The separators and the language of each import. The last is what the dialog offers at first. */
const IMPORTS = { English: ["44", 1033], German: ["59", 1031], "all three": ["44/59/9", 1033] } as const;
const FORMULAS = ["=2+3", "+2+3", "-2+3", "@SUM(1)", '=HYPERLINK("a")'];
const BEFORE = [
  "",
  " ",
  "\t",
  "\n",
  '"',
  "a,",
  "a;",
  "a\t",
  "a|",
  "a\n",
  "a, ",
  'a;"',
  'a,"',
  '",',
  '";',
  ";,",
  ",;",
];
const CELLS = BEFORE.flatMap((start) =>
  FORMULAS.flatMap((text) => ["", ";b", ",b"].map((end) => start + text + end)),
);

const home = scratchFolder();

/** Returns each file as flat OpenDocument XML. Spaces are trimmed, and formulas are evaluated. */
function openInCalc(
  files: Record<string, string>,
  [separators, language]: readonly [string, number],
): string[] {
  const folder = scratchFolder(files);
  const filter = `Text - txt - csv (StarCalc):${separators},34,76,1,,${language},false,true,false,false,true,0,true`;
  const flags = [`-env:UserInstallation=${pathToFileURL(home)}`, "--headless", `--infilter=${filter}`];
  execFileSync("soffice", [...flags, "--convert-to", "fods", ...Object.keys(files)], {
    cwd: folder,
    stdio: "pipe",
  });
  return Object.keys(files).map((name) => readFileSync(join(folder, name.replace("csv", "fods")), "utf8"));
}

async function predicted(csv: string): Promise<string> {
  const { predict } = await stage(tunedWith("labelled-text"), { name: "new.csv", content: new Blob([csv]) });
  return predict('{"prediction": row["text"], "scores": {row["text"]: 0.75}}').csv;
}

for (const [locale, settings] of Object.entries(IMPORTS))
  it(`no cell is a formula in the import "${locale}", whichever separator the file has`, {
    skip: unless("program:soffice"),
  }, async () => {
    const files: Record<string, string> = {};
    for (const [name, delimiter] of Object.entries(SEPARATORS)) {
      const rows = [["=1+1", "text", "last"], ...CELLS.map((cell) => [cell, cell, cell])];
      files[`own-${name}.csv`] = Papa.unparse(rows, { delimiter });
      files[`predicted-${name}.csv`] = await predicted(Papa.unparse(rows, { delimiter }));
    }
    const sheets = openInCalc(files, settings);
    const withFormulas = Object.keys(files).filter((_, at) => sheets[at]?.includes("table:formula"));
    assert.deepEqual(
      withFormulas,
      Object.keys(SEPARATORS).map((name) => `own-${name}.csv`),
    );
  });

it("a German spreadsheet gets amounts and confidences as numbers", {
  skip: unless("program:soffice"),
}, async () => {
  const csv = await predicted("text;Amount;Change\nToo late;-12,50;-5%\n");
  const [sheet = ""] = openInCalc({ "june.csv": csv }, IMPORTS.German);
  const numbers = [...sheet.matchAll(/office:value="([^"]+)"/g)].map(([, value]) => Number(value));
  assert.deepEqual(numbers, [-12.5, -0.05, 0.75]);
});
