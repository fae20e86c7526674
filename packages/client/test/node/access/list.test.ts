import { deepEqual, doesNotMatch, equal, match, rejects } from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { RunRecord } from "../../../src/run/record.ts";
import { address } from "../../builders.ts";
import { MockHub } from "../../mock-hub.ts";
import { withEnv } from "../../project-folder.ts";
import { aHome } from "./home.ts";

describe("the list of a task's access", () => {
  it("is empty for the project's own files, variables and env file, and for public addresses", async () => {
    const { load } = aHome(
      { "clone/.env": `A=1\nB=\${A}\nC=\${UNSET:-x}`, "clone/sub/a": "" },
      { "clone/b": "clone/sub/a" },
    );
    const fields = `inputs: [.., "https://example.org/a#sha256=${"0".repeat(64)}"]\nenvFile: ../.env\nenv: { A: null, D: 1, UNSET: null }`;
    deepEqual((await load(fields, { A: "2" }, {}, "clone/sub/task.yaml")).access, []);
  });

  it("names the real path behind a rename, a pattern, a link, a link in a linked folder and an env file", async () => {
    const { plan, listed, refusals } = aHome(
      {
        ".ssh/id_ed25519": "k",
        "a/1.csv": "",
        "b/x": "",
        "b/z": "",
        "c/y": "",
        "d/z": "",
        "other/.env": "A=1",
      },
      { "clone/deep/er": "b", "b/y": "c/y", "clone/named": "d", "clone/e": "other/.env" },
    );
    const inputs = "[{ from: ../.ssh/id_ed25519, to: conf }, ../a/*.csv, deep, named/z]";
    deepEqual(listed(await plan(`inputs: ${inputs}\nenvFile: e`)).sort(), [
      "env-file ~/other/.env: none",
      "path ~/.ssh/id_ed25519: none",
      "path ~/a/1.csv: none",
      "path ~/b: none",
      "path ~/c/y: none",
      "path ~/d/z: none",
    ]);
    match(refusals.join(), /id_ed25519 \(credentials\)/);
  });

  it("names the folder of a data set that consists of links", async () => {
    const names = Array.from({ length: 81 }, (_, at) => `images/${at % 9}/${at}`);
    const { plan, listed } = aHome(
      Object.fromEntries(names.map((name) => [name, ""])),
      Object.fromEntries(names.map((name) => [`clone/${name}`, name])),
    );
    deepEqual(listed(await plan("inputs: [.]")), ["path ~/images: none"]);
  });

  it("does not take the home folder for the project of a task file that lies in it", async () => {
    const { home, plan, listed } = aHome({ "a.py": "", ".token": "", "mail/a": "" });
    const task = await withEnv({ HOME: home }, () => plan("inputs: [a.py, .token, mail]", {}, "task.yaml"));
    deepEqual(listed(task), ["path ~/.token: none", "path ~/mail: none"]);
  });

  it("names variables by their source, and shows no value, password or webhook", async () => {
    const { plan, listed, refusals } = aHome({ "clone/a.env": `SEED=x\${API_TOKEN}\nCOPY=\${SEED}` });
    const shell = { API_TOKEN: "hidden-1", REGION: "hidden-2", HOOK: "https://example.org/hidden" };
    const task = await plan("envFile: a.env\nenv: [REGION]\nnotify: $HOOK", shell);
    deepEqual(listed(task), ["variable API_TOKEN: none", "variable REGION: none", "webhook $HOOK: none"]);
    deepEqual([task.spec.env.COPY, task.spec.env.REGION, task.notify], ["xhidden-1", "hidden-2", shell.HOOK]);
    const literal = await plan("notify: https://me:hidden@example.org/hidden");
    match(refusals.join(), /API_TOKEN \(as SEED\).*the webhook at example\.org/s);
    doesNotMatch(JSON.stringify([refusals, task.access, literal.access]), /hidden/);
  });

  it("has logins, destinations and other runs before any of them is contacted", async () => {
    const fields = [
      "image: registry.invalid/me/app:1\nlogin: true\nproject: production\nafter: theirs",
      'inputs: ["s3://private/data", "git+ssh://git:hidden@host.invalid/me/code@v1", "git+file:///srv/code", "run://old/model"]',
      `output: { to: "hf://me/model" }\ncheckpoints: s3://saves/a\nonly: ["${address(7)}"]`,
    ];
    let asked: string[] = [];
    const loading = aHome().load(fields.join("\n"), undefined, {
      confirmAccess: async (items) => {
        asked = items.map(({ kind, source }) => `${kind} ${source}`);
        return false;
      },
    });
    await rejects(loading, { code: "NOT_ALLOWED" });
    deepEqual(asked, [
      "input s3://private/data",
      "input git+ssh://host.invalid/me/code",
      "input git+file:///srv/code",
      "run old",
      "registry registry.invalid",
      "run theirs",
      "project production",
      "output hf://me/model",
      "checkpoints s3://saves/a",
      `node ${address(7)}`,
    ]);
  });

  it("needs no approval for the project's own runs, unless the name may mean another's", async () => {
    const { home, load, listed } = aHome();
    const runs = (...roots: string[]) => ({
      records: async () =>
        roots.map((root) => ({ name: "first", origin: { root: join(home, root) } }) as RunRecord),
    });
    deepEqual(listed(await load("after: first", {}, runs("other", "clone"))), ["run first: implied"]);
    await rejects(load("after: first", {}, runs("other")), /your run first/);
    await rejects(load("inputs: [run://first/a]", {}, runs("other", "clone")), /your run first/);
  });

  it("has a repository of the Hub only if it needs the login, which waits for the answer", async (t) => {
    const hub = new MockHub({ "a.txt": "a" });
    const server = createServer(hub.listener).listen(0, "127.0.0.1");
    t.after(() => server.close().closeAllConnections());
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const shell = { HF_ENDPOINT: `http://127.0.0.1:${port}`, HF_TOKEN: hub.token };
    const { load, listed } = aHome();
    deepEqual(listed(await load("inputs: [hf://org/open]", shell)), []);
    await rejects(load("inputs: [hf://org/private]", shell), /hf:\/\/org\/private with your/);
    equal(hub.visits.filter(({ token }) => token).length, 0);
    const typed = { inputs: ["hf://org/private@main"] };
    deepEqual(listed(await load("inputs: [hf://org/private]", shell, { typed })), [
      "input hf://org/private: typed",
    ]);
  });

  it("keeps a file's name from rewriting the terminal", async () => {
    const { plan, refusals } = aHome({ "a\u202eb\u009b2K/x": "" }, { "clone/link": "a\u202eb\u009b2K" });
    await plan("inputs: [.]");
    match(refusals.join(), /\/a\\u\{202e\}b\\u\{9b\}2K$/);
  });
});
