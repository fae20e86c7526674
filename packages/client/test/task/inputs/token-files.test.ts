import { deepEqual, doesNotMatch, match } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { tokensInFile } from "../../../../project/src/base/is-secret.ts";
import { openFindings } from "../../../src/model/findings.ts";
import { credentialsOf } from "../../../src/task/env/credentials.ts";
import { findTokenFiles } from "../../../src/task/inputs/token-files.ts";
import { layOutPicked } from "../../../src/task/picked-inputs.ts";
import { secretValuesOf } from "../../../src/task/preview.ts";
import { aHome } from "../../node/access/home.ts";
import { newHome, Project, pathsOf } from "../../project-folder.ts";

const RANDOM = "NotRealQ7vKx2mTzLp9RbWc4YhJd8sFg3uNe6AiZ";
const HEX = "3f9a1c7e5b2d8046e1a9c3f7b5d20864a7c1e9f3";
const HF = `hf_${RANDOM.slice(0, 34)}`;

describe("a token in a file", () => {
  it("is found by its well-known form, or as a random value with a secret's name", () => {
    for (const [before, token, after = ""] of [
      ["", HF, "\n"],
      ['login("', HF, '")'],
      ["https://", `ghp_${RANDOM.slice(0, 36)}`, "@github.com/a/b"],
      ["key: ", `sk-proj-${RANDOM}_a-b`],
      ['{"google": "', `AIza${RANDOM.slice(0, 35)}`, '"}'],
      ["export WANDB_API_KEY=", HEX],
      ['wandb.login(key="', HEX, '")'],
      ["aws_secret_access_key = ", RANDOM],
      ["AKIANOTREAL7Q2VK9MTZ,", RANDOM],
      ["--index-url https://me:", RANDOM, "@pypi.example.org"],
    ])
      deepEqual(tokensInFile(`${before}${token}${after}`), [token]);
  });

  it("is found in UTF-16 and UTF-32 without a byte order mark", async () => {
    const text = `HF_TOKEN=${HF}\n`;
    const utf32 = Buffer.from(Uint32Array.from(text, (sign) => sign.charCodeAt(0)).buffer);
    for (const bytes of [Buffer.from(text, "utf16le"), Buffer.from(text, "utf16le").swap16(), utf32]) {
      const entry = { source: "a.txt", path: "a.txt", file: { size: bytes.length, read: async () => bytes } };
      deepEqual([...(await findTokenFiles([entry as never]))], [["a.txt", [HF]]]);
    }
  });

  it("is not found in code, data and manuals that only resemble one", () => {
    for (const text of [
      '<div class="sk-toggleable__content sk-estimator-doc-link" id="sk-container-id-1">',
      "hf_quantizerConfigurationLoader = hf_hub_download_with_retries(repo)",
      `HF_TOKEN=hf_${"x".repeat(34)} OPENAI_API_KEY=sk-your-api-key-goes-right-here`,
      "api_key = settings.openai_api_key_for_gpt4o_mini; secret = load_secret_from_s3_bucket2(name)",
      "aws_secret_access_key = wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
      "postgres://postgres:password@localhost/db",
      `"image/png": "iVBOR/AIza${RANDOM.slice(0, 35)}/eyJ${RANDOM}"`,
      `https://maps.example.org/tile?key=AIza${RANDOM.slice(0, 35)}`,
      `sha256 = "${HEX}"\nrevision: ${HEX}\npad_token: <|reserved_special_token_128|>`,
    ])
      deepEqual(tokensInFile(text), [], text);
  });
});

/** Reads the same files as the command does from a disk, and as the app does from a picked folder. */
async function uploadOf(files: Record<string, string>, inputs: readonly string[], command = "true") {
  const found = await new Project(files).read(inputs, { command });
  const file = parseTaskFile(JSON.stringify({ name: "a", command, duration: "1m", inputs }));
  const picked = Object.entries(files).map(([path, text]) => ({ path, blob: new Blob([text]) }));
  const [disk, app] = [found, await layOutPicked(file, picked, [])].map(({ files, tokens, warnings }) => ({
    paths: files.map(({ path }) => path).sort(),
    tokens,
    stops: openFindings(warnings ?? []).map(({ kind }) => kind),
  }));
  deepEqual(app, disk);
  doesNotMatch(JSON.stringify(found.warnings), /NotReal/);
  return { ...disk, leftOut: found.leftOut };
}

describe("a small text file with a token", () => {
  newHome();
  const files = { "a.py": "print(1)", "conf/keys.yaml": `hub: ${HF}`, "login.sh": `export T=${HF}` };

  it("is excluded from a folder and from a pattern, without a question", async () => {
    for (const inputs of [["."], ["a.py", "conf", "*.sh"]])
      deepEqual(await uploadOf(files, inputs, "python3 a.py"), {
        paths: ["a.py"],
        tokens: undefined,
        stops: [],
        leftOut: ["conf/keys.yaml", "login.sh"],
      });
  });

  it("may be a notebook of megabytes, whose plots are no tokens", async () => {
    const plot = { "image/png": randomBytes(2 ** 20).toString("base64") };
    const notebook = (line: string) => JSON.stringify({ cells: [{ outputs: [plot], source: [line] }] });
    const notebooks = { "plots.ipynb": notebook("show()"), "scratch.ipynb": notebook(`login("${HF}")`) };
    const { paths, leftOut } = await uploadOf(notebooks, ["."]);
    deepEqual([paths, leftOut], [["plots.ipynb"], ["scratch.ipynb"]]);
  });

  it("is uploaded if the inputs or the command name it", async () => {
    for (const [inputs, command] of [
      [[".", "conf/keys.yaml"], "true"],
      [["."], "python3 a.py --keys conf/keys.yaml"],
    ] as const) {
      const { paths, tokens } = await uploadOf(files, inputs, command);
      deepEqual([paths, tokens], [["a.py", "conf/keys.yaml"], [HF]]);
    }
  });

  it("is uploaded if it is code that the command runs", async () => {
    const code = { "a.py": "import keys", "keys.py": `T = "${HF}"`, "old.py": `T = "${HF}"` };
    const { paths, tokens } = await uploadOf(code, ["."], "python3 a.py");
    deepEqual([paths, tokens], [["a.py", "keys.py"], [HF]]);
  });

  it("stops the launch if the code names it, because the script might silently do without it", async () => {
    const reading = { ...files, "a.py": 'load("conf/keys.yaml")\n# see login.sh' };
    const { paths, stops } = await uploadOf(reading, ["."], "python3 a.py");
    deepEqual([paths, stops], [["a.py"], ["input-withheld"]]);
  });

  it("stays in a data set, whose samples may quote anything", async () => {
    const samples = Array.from({ length: 201 }, (_, at) => [`texts/${at}.txt`, at === 7 ? HF : "text"]);
    const data = { ...Object.fromEntries(samples), "rows.jsonl": `"${HF}"\n`.repeat(100) };
    deepEqual(pathsOf(await new Project(data).read(["."])).length, 202);
  });

  it("is a secret of the task that uploads it, which the plan names and the log masks", async () => {
    const task = await aHome({ "clone/keys.yaml": `hub: ${HF}` }).load("inputs: [keys.yaml]");
    deepEqual(secretValuesOf(task), [HF]);
    match(credentialsOf(task).join(), /a token in your files/);
  });
});
