import { deepEqual } from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { describe, it } from "node:test";
import { writeKeyFile } from "../../../src/account/key-file.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { newHome, Project, pathsOf } from "../../project-folder.ts";

describe("files with keys", () => {
  newHome();
  const pair = generateKeyPairSync("ed25519");
  const privateKey = pair.privateKey.export({ type: "pkcs8", format: "pem" }).toString();
  const publicKey = pair.publicKey.export({ type: "spki", format: "pem" }).toString();
  const byName = (names: readonly string[]) => Object.fromEntries(names.map((name) => [name, "text"]));
  const keys = {
    ...byName([".env", ".env.production", ".env-local", ".ENV", ".envrc", "prod.env", "deep/.netrc"]),
    ...byName([
      ".git-credentials",
      ".pypirc",
      ".npmrc",
      "kaggle.json",
      "id_rsa",
      "id_ed25519_work",
      "me.p12",
    ]),
    ...byName([
      ".aws/credentials",
      ".ssh/config",
      ".docker/config.json",
      ".config/dekuper/other",
      "spending-key",
    ]),
    "server.pem": publicKey + privateKey,
    deploy: privateKey,
    "mine.txt": writeKeyFile(newSpendingKey()),
    "owner.key": `0x${"ab".repeat(32)}\n`,
    "keystore.json": JSON.stringify({ crypto: { ciphertext: "00", kdfparams: {} }, version: 3 }),
    "project-1.json": JSON.stringify({ type: "service_account", private_key: privateKey }, null, 2),
  };
  const harmless = {
    ...byName([
      ".env.example",
      ".env.sample",
      "example.env",
      ".env.prod.template",
      "id_rsa.pub",
      "id_map.json",
    ]),
    ...byName(["env.py", "gym.env/a.py", "environment.yml", ".docker/Dockerfile", "answers.key"]),
    "public.pem": publicKey,
    README: `A key looks like this:\n${privateKey}`,
    checksum: `${"ab".repeat(32)}\n`,
  };
  const project = new Project();
  for (const [path, text] of Object.entries({ ...keys, ...harmless }))
    project.write({ [`app/${path}`]: text });
  project.git("-C", "app", "init", "--quiet");
  project.git("-C", "app", "add", ".");
  project.git("-C", "app", "commit", "--quiet", "--message=all");

  for (const from of [".", "app", `git+file://${project.folder}/app`])
    it(`stay at home, even committed ones, while templates and public keys travel: ${from.split(":")[0]}`, async () => {
      const expected = Object.keys(harmless).map((path) => `app/${path}`);
      deepEqual(pathsOf(await project.read([from])), expected.sort());
    });

  it("do not travel as matches of a pattern", async () => {
    const found = await project.read(["*.json", "*.pem", ".aws/*"], { at: "app" });
    deepEqual(pathsOf(found), ["id_map.json", "public.pem"]);
    deepEqual(found.leftOut, [
      "kaggle.json",
      "keystore.json",
      "project-1.json",
      "server.pem",
      ".aws/credentials",
    ]);
  });

  it("travel if they are named themselves", async () => {
    const found = await project.read(Object.keys(keys), { at: "app" });
    deepEqual([pathsOf(found), found.leftOut], [Object.keys(keys).sort(), []]);
  });

  it("do not travel behind a link with a harmless name", async () => {
    const linking = new Project({ "app/deploy": privateKey });
    linking.link("other/notes.md", "../app/deploy");
    deepEqual((await linking.read(["other"])).leftOut, ["other/notes.md"]);
  });
});
