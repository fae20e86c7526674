import { deepEqual, rejects } from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { bytesToHex } from "viem";
import { writeFiles } from "../../../../protocol/test/scratch.ts";
import { writeKeyFile } from "../../../src/account/key-file.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { withEnv } from "../../project-folder.ts";
import { aHome } from "./home.ts";

const AGREES = { confirmAccess: async () => true };

const isRefusal = (error: Error): boolean =>
  /contains your spending key/.test(error.message) && !/[0-9a-f]{64}/i.test(error.message);

describe("the user's spending key", () => {
  it("is refused in any file and encoding, whatever was approved", async () => {
    const { home, settings, load } = aHome();
    const { key } = settings;
    const hex = bytesToHex(key.reveal());
    for (const content of [
      writeKeyFile(key),
      Buffer.from(`\ufeff${writeKeyFile(key)}`, "utf16le"),
      hex.slice(2).toUpperCase(),
      key.reveal(),
      Buffer.from(key.reveal()).toString("base64"),
      `${"# settings\n".repeat(500)}KEY = "${hex}"`,
      JSON.stringify({ address: key.account.address.slice(2).toLowerCase(), crypto: { ciphertext: "00" } }),
    ]) {
      writeFiles(home, { "clone/data/weights.bin": content });
      for (const from of [".", "data", "data/*", "data/weights.bin"])
        await rejects(load(`inputs: ["${from}"]`, {}, AGREES), isRefusal);
    }
  });

  it("is refused by its path, its folder, a link or a copy while another key pays", async () => {
    const stored = newSpendingKey();
    const { load } = aHome(
      { ".config/dekuper/spending-key": writeKeyFile(stored), "copy.bin": writeKeyFile(stored) },
      { "clone/link": ".config/dekuper/spending-key" },
    );
    for (const from of ["../.config/dekuper/spending-key", "link", "../copy.bin", "../.config/dekuper", "."])
      await rejects(load(`inputs: [{ from: ${from}, to: a }]`, {}, AGREES), isRefusal);
  });

  it("is refused in a variable, an env file, the command and a git repository", async () => {
    const { home, settings, load } = aHome({ "clone/a.env": `SEED=x\${DEKUPER_KEY}` });
    const hex = bytesToHex(settings.key.reveal());
    for (const fields of ["env: [MINE]", "envFile: a.env", `env: { A: "${hex}" }`, `setup: echo ${hex}`])
      await rejects(load(fields, { MINE: hex, DEKUPER_KEY: hex }, AGREES), isRefusal);
    writeFiles(home, { "code/notes.md": hex });
    for (const args of ["init -q", "add .", "-c user.name=a -c user.email=a@b commit -qm a"])
      execFileSync("git", ["-C", join(home, "code"), ...args.split(" ")]);
    await withEnv({ XDG_CACHE_HOME: join(home, "cache") }, () =>
      rejects(load(`inputs: ["git+file://${home}/code"]`, {}, AGREES), isRefusal),
    );
  });

  it("stays out of a project's upload without an error, and another account's key can be named", async () => {
    const { home, settings, load } = aHome({ "clone/allowance": writeKeyFile(newSpendingKey()) });
    const burnerKey = bytesToHex(settings.key.reveal());
    writeFiles(home, {
      "clone/key": writeKeyFile(settings.key),
      "clone/network.json": JSON.stringify({ burnerKey }),
    });
    const { inputs } = await load("inputs: [., allowance]");
    deepEqual(inputs?.folder.files.map(({ path }) => path).sort(), ["allowance", "train.py"]);
  });
});
