import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { it } from "node:test";
import { freePort } from "../../devnet/market/src/ports.ts";
import { followGuide } from "../end-to-end/guides.ts";
import { until } from "../kit/until.ts";
import { root } from "../lib/run-suite.ts";
import { consumerAt, type testByCommand } from "./by-command.ts";

/** Returns a script that leads all TLS connections of a Node.js process to this port. */
const divertingTls = (port: number) => `const tls = require("node:tls"), { connect } = tls;
  tls.connect = (options) => connect({ ...options, port: ${port} });`;

/** What a researcher brings: a project, other tools' files, ssh, and a chat. */
export const testResearcher: typeof testByCommand = (network, servers) => {
  const { state } = network;
  const aConsumer = () => consumerAt(network, servers);

  it("runs a script of a fresh clone: installs its requirements only once, and has threads for its vCPUs", async () => {
    const { user } = await aConsumer();
    const folder = state.path("clone");
    cpSync(join(import.meta.dirname, "fresh-clone"), folder, { recursive: true });
    execFileSync("python3", ["make_wheels.py"], { cwd: folder });
    for (const [to, setup] of Object.entries({
      first: /^Installed \d/m,
      second: /^Restored the installed/m,
    })) {
      const log = await user.run("run", join(folder, "train.py"), "--env", "LR=3e-4", "--to", state.path(to));
      assert.match(log, setup);
      assert.match(log, /^loss 0.25, tqdm 99, hub 99, torch 2\.6, lr 3e-4, 2 threads$/m);
    }
  });

  it("follows the guide on the next run", async () => {
    await followGuide("guides/reruns.md", state.path("next-run"), (await aConsumer()).env);
  });

  it("follows the guides on shells and automation", async (t) => {
    const events: string[] = [];
    const chat = createServer(async (request, response) => {
      events.push(((await json(request)) as { event: string }).event);
      response.end();
    }).listen(0, "127.0.0.1");
    t.after(() => chat.close().closeAllConnections());
    await once(chat, "listening");
    // OpenSSH does not take its settings from $HOME.
    const HOME = state.path("tools-home");
    mkdirSync(HOME);
    writeFileSync(join(HOME, "ssh"), '#!/bin/sh\nexec /usr/bin/ssh -F "$HOME/.ssh/config" "$@"\n', {
      mode: 0o755,
    });
    const place = state.path("tools");
    const env = {
      ...(await aConsumer()).env,
      ...{ HOME, PATH: `${HOME}:${process.env.PATH}`, PYTHONPATH: join(root, "packages", "python") },
      SLACK_WEBHOOK: `http://127.0.0.1:${(chat.address() as AddressInfo).port}`,
    };
    // The second guide runs a script that the first has saved.
    for (const guide of ["guides/shells.md", "guides/automation.md"]) await followGuide(guide, place, env);
    assert.equal(readFileSync(join(place, "back.py"), "utf8"), readFileSync(join(place, "fit.py"), "utf8"));
    assert.match(readFileSync(join(place, "result", "log"), "utf8"), /step 3 loss 0\.125/);
    assert.deepEqual(events, ["ended"]);
  });

  it("tells a webhook that a run in the background has failed", async (t) => {
    const { run } = await aConsumer();
    const server = createServer().listen(0, "127.0.0.1");
    t.after(() => server.close().closeAllConnections());
    await once(server, "listening");
    const asked = once(server, "request");
    const notify = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const task = { notify, setup: "export CODE=$((TWO + 1))", command: "exit $CODE" };
    await run("told", task, "--detach", "--env", "TWO=2").output();
    const [request, response] = await asked;
    const { event, text } = (await json(request)) as Record<string, string>;
    response.end();
    assert.equal(event, "failed");
    assert.match(text ?? "", /^told: .*\b3\b/);
  });

  it("runs files of SkyPilot and dstack, with their variables and paths", async () => {
    const { user } = await aConsumer();
    const cwd = user.project;
    cpSync(join(import.meta.dirname, "other-tools"), cwd, { recursive: true });
    execFileSync("git", ["init", "-q"], { cwd }); // otherwise the project would be only `tasks`
    const run = (file: string, ...flags: string[]) =>
      user.run("run", file, "--duration", "10m", "--to", `${file}.out`, ...flags);
    const sky = await run("tasks/sky.yaml", "--env", "SEED=7");
    assert.match(sky, /rank 1 of 2 with 1 GPUs, head worker-0, port 1234, seed 7, lr 1e-4, words/);
    assert.equal(readFileSync(join(cwd, "tasks/sky.yaml.out/output/checkpoints/rank-0"), "utf8"), "saved\n");
    assert.match(await run("tasks/train.dstack.yml"), /^counted: rank 0 of 1, 2 GPUs, words$/m);
  });

  it("is reached by ssh, scp, rsync and cp, with forwarded ports", async (t) => {
    const { run, user: own } = await aConsumer();
    const cwd = state.path("desk");
    mkdirSync(join(cwd, ".ssh"), { recursive: true });
    writeFileSync(join(cwd, ".ssh", "config"), "Host mine\n  User me\n");
    const user = own.with({ project: cwd, env: { HOME: cwd } });
    const task = {
      template: "pytorch",
      memory: "256Mi",
      storage: "256Mi",
      duration: "15m",
      setup: "export FROM_SETUP=yes",
    };
    await run(
      "box",
      { ...task, command: "echo serving; python3 -m http.server 8000 -b 127.0.0.1" },
      "--detach",
    ).output();
    // From another project, only its id lets a command change a run.
    const { id } = await user.json<{ id: string }>("show", "box");
    t.after(() => user.start("stop", id, "--now").ended);
    for (const _ of [1, 2]) await user.start("ssh-config").output();
    assert.match(
      readFileSync(join(cwd, ".ssh", "config"), "utf8"),
      /^Include [^\n]*\nHost mine\n {2}User me\n$/,
    );
    const sh = (script: string) => user.shell(`F="-F .ssh/config"; ${script}`);
    await until("the setup is done", async () => /serving/.test(await sh("dekuper logs box").output()));

    const failing = sh("echo in | ssh $F box.dekuper 'cat; echo $PWD $FROM_SETUP; echo oh >&2; exit 3'");
    assert.deepEqual(
      [await failing.ended, failing.stdout(), failing.stderr()],
      [3, "in\n/input yes\n", "oh\n"],
    );
    const inTerminal = sh(`script -qec "ssh $F box.dekuper true" /dev/null < /dev/null`);
    assert.match(await inTerminal.output(), /box belongs to the project/);
    assert.match(await sh("ssh $F -tt 0.box.dekuper tty").output(), /^\/dev\/pts\/\d/);
    // On the direct way, the sshd's input is a socket.
    const way = "ssh $F box.dekuper 'readlink /proc/$PPID/fd/0'";
    assert.match(await sh(way).output(), /^socket:/);
    await sh("ssh $F box.dekuper 'sleep 600 >/dev/null 2>&1 & echo $! > /tmp/left'").output();
    await sh(`mkdir -p "a b/c"; head -c 20M /dev/urandom > "a b/c/data"; echo page > page
        scp $F page box.dekuper:
        rsync -a -e "ssh $F" "a b/" box.dekuper:synced
        scp $F -r box.dekuper:synced back
        dekuper cp back ${id}:/output/copied
        dekuper cp ${id}:/output/copied/c/data data
        cmp data "a b/c/data"`).output();
    const firewall = createTcpServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
    t.after(() => firewall.close());
    await once(firewall, "listening");
    writeFileSync(join(cwd, "firewall.cjs"), divertingTls((firewall.address() as AddressInfo).port));
    const behindFirewall = `export NODE_OPTIONS="--require $PWD/firewall.cjs"; ${way}
      rsync -a -e "ssh $F" box.dekuper:synced/c/data again; cmp again data`;
    assert.match(await sh(behindFirewall).output(), /^pipe:/);
    // The settings of release 0.2.0 name no ciphers.
    const former = `grep -v Ciphers .ssh/dekuper.conf > former; F="-F former"; ${way}`;
    assert.match(await sh(former).output(), /^socket:/);
    await sh("ssh $F box.dekuper 'kill -0 $(cat /tmp/left)'").output();
    const [port, mine] = [await freePort(), createServer((_, response) => response.end("from home"))];
    await once(mine.listen(0, "127.0.0.1"), "listening");
    t.after(() => mine.close().closeAllConnections());
    const back = `9000:127.0.0.1:${(mine.address() as AddressInfo).port}`;
    const tunnel = sh(
      `exec ssh $F -L ${port}:127.0.0.1:8000 -R 127.0.0.1:${back} box.dekuper 'curl -s 127.0.0.1:9000; sleep 600'`,
    );
    t.after(() => tunnel.child.kill());
    await tunnel.until(/from home/);
    assert.equal(await (await fetch(`http://127.0.0.1:${port}/page`)).text(), "page\n");
    const lost = sh("ssh $F nothing.dekuper true");
    assert.equal(await lost.ended, 255);
    assert.match(lost.stderr(), /NOT_FOUND/);
    await sh(`dekuper stop ${id} --now`).output();
    assert.equal(await tunnel.ended, 255);
    assert.equal(await sh("ssh $F box.dekuper true").ended, 255);
  });
};
