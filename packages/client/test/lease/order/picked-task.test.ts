import { deepEqual, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { writeKeyFile } from "../../../src/account/key-file.ts";
import { loadPickedTask } from "../../../src/lease/order/picked-task.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { aHome } from "../../node/access/home.ts";

const { key, network, token } = aHome().settings;
const former = newSpendingKey();
const hex = bytesToHex(key.reveal());

function load(fields: string, files: Readonly<Record<string, string>> = {}, env = {}) {
  return loadPickedTask({
    file: parseTaskFile(`template: batch\ncommand: ls\nresources: { duration: 5m }\n${fields}`),
    files: Object.entries(files).map(([path, text]) => ({ path, blob: new Blob([text]) })),
    ...{ env, key, otherKeys: [{ key: former } as never] },
    market: { network, token: async () => token } as never,
    links: {} as never,
  });
}

describe("a task that is loaded in a browser", () => {
  const refusal = { code: "NOT_ALLOWED", message: /contains your spending key/ };

  it("is refused if a file has the spending key or a former one", async () => {
    for (const text of [writeKeyFile(key), writeKeyFile(former), `signer = "${hex}"`])
      await rejects(load("inputs: [notes.txt]", { "notes.txt": text }), refusal);
    const { inputs } = await load("inputs: [notes.txt]", { "notes.txt": writeKeyFile(newSpendingKey()) });
    deepEqual(
      inputs?.folder.files.map(({ path }) => path),
      ["notes.txt"],
    );
  });

  it("is refused if a secret, an env file or a field has it", async () => {
    await rejects(load("env: [MINE]", {}, { MINE: hex }), refusal);
    await rejects(load("envFile: a.env", { "a.env": `SEED=${hex}` }), refusal);
    await rejects(load(`setup: echo ${hex}`), refusal);
  });
});
