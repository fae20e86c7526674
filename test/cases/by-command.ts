import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { it } from "node:test";
import { REGISTRY } from "../../oracle/test/integration/registry.ts";
import type { TestMarket } from "../kit/market.ts";
import { filesWith } from "../lib/leftovers.ts";
import type { openServers } from "./own-internet.ts";

const linkTo = (file: string) => `https://${file}#sha256=${hash("sha256", `${file}\n`)}`;
const REPOSITORY = `git init -q code && cd code && echo code > main.py && git add . &&
  git -c user.name=me -c user.email=me@example.org commit -qm first && git tag v1`;

/** Makes an account of its own, because a node prepares only a few orders of an account at a time. */
export async function consumerAt(network: TestMarket, servers: Awaited<ReturnType<typeof openServers>>) {
  const { state } = network;
  const home = { HOME: state.dir, XDG_CACHE_HOME: "", DOCKER_CONFIG: state.dir };
  const user = (await network.consumer()).user.with({ env: { ...servers.env, ...home } });
  const run = (name: string, task: object, ...options: string[]) => {
    const usual = { template: "batch", cpu: 1, memory: "64Mi", storage: "64Mi", duration: "5m" };
    const file = user.writeTask(state.path(`${name}.yaml`), { ...usual, ...task });
    return user.start("run", file, "--yes", "--to", state.path(name), ...options);
  };
  return { run, user, env: user.env };
}

/** Jobs that need more than one task file, and `dekuper run` itself. */
export function testByCommand(network: TestMarket, servers: Awaited<ReturnType<typeof openServers>>): void {
  const { state, record } = network;
  const aConsumer = () => consumerAt(network, servers);

  it("gets inputs from the hub, a bucket, a site and git, and passes its output to the next run", async () => {
    const { run } = await aConsumer();
    await servers.s3.request("/mine", { method: "PUT" });
    await servers.s3.request("/mine/train/a%20b%2B.csv", { method: "PUT", body: "rows\n" });
    execFileSync("sh", ["-c", REPOSITORY], { cwd: state.dir, env: { PATH: process.env.PATH } });
    const code = `git+file://${state.dir}/code@v1`;
    const inputs = [
      "hf://org/tiny",
      "hf://org/tiny/onnx",
      "s3://mine/train",
      linkTo("files.example.org/words"),
      code,
    ];
    const command =
      "cat ~/.cache/huggingface/hub/models--org--tiny/snapshots/*/config.json onnx/weights 'train/a b+.csv' words code/main.py > /output/all";
    await run("gather", { inputs, command }).output();
    const log = await run("next", { inputs: ["run://gather/all"], command: "cat all" }).output();
    assert.match(log, /^\{\}\nweights\nrows\nfiles.example.org\/words\ncode\n/);
  });

  it("gets a private model before the hire, with a token that is in no file of the daemon", async () => {
    const { run } = await aConsumer();
    const inputs = ["hf://me/private", "hf://org/tiny"];
    const task = { inputs, env: ["HF_TOKEN=hf_secret"], command: "cat private/weights tiny/config.json" };
    assert.doesNotMatch(await run("gated", task, "--dry-run").output(), /^paid time/m);
    assert.match(await run("gated", task).output(), /^weights\n\{\}$/m);
    assert.deepEqual(await filesWith(record.providers[0]?.nodeDir ?? "", "hf_secret"), []);
  });

  it("shows how much a run has moved over the Internet", async () => {
    const { run, user } = await aConsumer();
    const command = "wget -qO- http://files.example.org/words";
    await run("online", { network: ["files.example.org"], command }).output();
    const shown = await user.start("show", "online").output();
    assert.match(shown, /^internet +[1-9]\d* B received, [1-9]\d* B sent$/m);
  });

  it("is refused if an input's name leads to a private address", async () => {
    const { run } = await aConsumer();
    const refused = run("inner", { inputs: [linkTo("inner.example.org/a")], command: "true" });
    assert.equal(await refused.ended, 1);
    assert.match(refused.stderr(), /leads to 127.0.0.1, which tasks may not reach/);
  });

  it("runs in a private image, whose login is in no output and in no file of the daemon", async () => {
    const { run } = await aConsumer();
    const { username, password } = servers.registry.login;
    const auth = btoa(`${username}:${password}`);
    writeFileSync(state.path("config.json"), JSON.stringify({ auths: { [REGISTRY]: { auth } } }));
    const hired = run("private", { image: `${REGISTRY}/private:1`, login: true, command: "echo $PRIVATE" });
    assert.match(await hired.output(), /^yes$/m);
    for (const secret of [password, auth]) {
      assert.ok(!(hired.stdout() + hired.stderr()).includes(secret));
      assert.deepEqual(await filesWith(record.providers[0]?.nodeDir ?? "", secret), []);
    }
  });

  it("waits with --wait until another run has given up the GPUs", async (t) => {
    const { run } = await aConsumer();
    const script = "echo busy; until [ -e /tmp/.dekuper-go ]; do sleep 0.2; done";
    const first = await network.start({ script, resources: { gpu: 8 } });
    await network.untilLogged(first, "busy");
    const second = run("second", { gpu: 8, command: "echo my turn" }, "--wait");
    t.after(() => second.child.kill());
    await second.until(/waiting for a free provider/);
    await network.exec(first, ["touch", "/tmp/.dekuper-go"]);
    assert.match(await second.output(), /^my turn$/m);
  });
}
