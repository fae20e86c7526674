import { deepEqual, doesNotMatch, equal, rejects } from "node:assert/strict";
import { chmod, writeFile } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { describe, it } from "node:test";
import { isSameWork } from "@dekuper/client";
import { loadTask } from "@dekuper/client/node";
import { envelopeOf } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { aNetwork } from "../../builders.ts";

const image = `ghcr.io/me/private@sha256:${"ab".repeat(32)}`;
const config = (content: object) => JSON.stringify(content);
const auth = Buffer.from("me:old:secret").toString("base64");

describe("a task's secrets", () => {
  const folder = scratchFolder();
  const write = (name: string, text: string) => writeFile(join(folder, name), text);
  const load = async (task: string, env: Record<string, string> = {}) => {
    await write("task.yaml", `command: ls\nresources: { duration: 1m }\n${task}`);
    const token = { symbol: "USDC", decimals: 6 };
    const own = { DOCKER_CONFIG: folder, DEKUPER_STATE: join(folder, "state"), ...env };
    return loadTask({
      path: join(folder, "task.yaml"),
      network: aNetwork(),
      token,
      key: newSpendingKey(),
      env: own,
      confirmAccess: async () => true,
    });
  };

  it("come from .env files, of which a later one and the task file itself count more", async () => {
    await write(".env", "\ufeffexport MY_TOKEN='a b'\r\nLR=1e-4 # rate\nPYTHON=3.10\n");
    await write("more.env", "LR=2e-4\n");
    const files = "template: batch\nenvFile: [.env, more.env]\n";
    deepEqual((await load(`${files}env: { PYTHON: 3.11 }\n`)).spec.env, {
      ...{ MY_TOKEN: "a b", LR: "2e-4", PYTHON: "3.11" },
    });
    deepEqual(
      (await load(`template: batch\nenv_file: .env\nenv: [LR]\n`, { LR: "shell" })).spec.env.LR,
      "1e-4",
    );
    await rejects(
      load("template: batch\nenvFile: none.env\n"),
      /^DekuperError: task\.yaml:4: envFile: none\.env does not/,
    );
  });

  it("can be a docker login, which the provider sees only after the hire", async () => {
    await write("config.json", config({ auths: { "ghcr.io": { auth } } }));
    const task = await load(`image: ${image}\nlogin: true\n`);
    deepEqual(task.spec.login, { username: "me", password: "old:secret" });
    const envelope = envelopeOf(task.spec);
    equal(envelope.isPrivate, true);
    doesNotMatch(JSON.stringify(envelope), /secret/);
    const other = { ...task, spec: { ...task.spec, login: { username: "me", password: "new" } } };
    equal(await isSameWork(task, other), true);
    equal((await load(`image: ${image}\n`)).spec.login, undefined);
  });

  it("can come from docker's credential helpers", async () => {
    const answer = config({ Username: "me", Secret: "from a helper" });
    await write(
      "docker-credential-test",
      `#!/bin/sh\nread server\n[ "$server" = ghcr.io ] && echo '${answer}'\n`,
    );
    await chmod(join(folder, "docker-credential-test"), 0o755);
    await write("config.json", config({ credsStore: "test" }));
    const path = { PATH: `${folder}${delimiter}${process.env.PATH}` };
    const { spec } = await load(`image: ${image}\nlogin: true\n`, path);
    deepEqual(spec.login, { username: "me", password: "from a helper" });
  });

  it("are asked for if docker has no login", async () => {
    for (const content of ["{", config({}), config({ credsStore: "none" })]) {
      await write("config.json", content);
      await rejects(load(`image: ${image}\nlogin: true\n`), {
        code: "LOGIN_MISSING",
        message: "task.yaml:4: login: Docker has no login for ghcr.io.",
      });
    }
  });
});
