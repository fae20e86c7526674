/** A founder who is also the workstation drains and upgrades a lab of the newest release, opens the lab's servers to tasks, and moves under a run. */
import assert from "node:assert/strict";
import { hash, X509Certificate } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { it } from "node:test";
import { clusterLayout, defaultCacheDir, prepareCluster, stopCluster } from "@dekuper/kubernetes";
import { type Network, type NodeOffer, shellQuote } from "@dekuper/protocol";
import { lockHolder } from "@dekuper/protocol/host";
import { workstationFiles } from "../../cli/src/commands/node/workstation.ts";
import { newCertificate } from "../../lab/src/founder/certificate.ts";
import { publishNetwork, withImages } from "../../lab/src/founder/publish.ts";
import { contentPath } from "../../lab/src/images/image-folder.ts";
import { registryOf } from "../../lab/src/workstation/cluster.ts";
import { serviceLockOf, serviceOf } from "../../lab/src/workstation/unit.ts";
import { type NodeStatus, readHoldings } from "../../oracle/src/index.ts";
import { ctrOf } from "../../packages/kubernetes/src/images/ctr.ts";
import { digestOf } from "../../packages/kubernetes/src/images/oci-archive.ts";
import { serveNames } from "../../packages/kubernetes/test/internet/dns.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { HOLD, RELEASE, smallTask, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { buildPodPrograms, installRelease } from "../releases/install.ts";
import { newestRelease } from "../releases/releases.ts";
import { calling } from "./calling.ts";
import { Lan, type Machine, ROUTER } from "./lan.ts";

const install = () => installRelease(newestRelease, { isLab: true });
const prepare = () => prepareCluster({ cacheDir: defaultCacheDir(), images: ["busybox"] });

await enterNewNetwork(async () => {
  await Promise.all([bundleCommand(undefined), install().then(buildPodPrograms), prepare(), ensureGeth()]);
});

it(`a lab of release ${newestRelease.version} with two workstations`, { timeout: 1_800_000 }, async (t) => {
  const released = `DEKUPER_REAL_GPUS=none node ${join(await install(), "cli/bin/dekuper.mjs")} --json --yes`;
  const current = "DEKUPER_REAL_GPUS=none dekuper --json --yes";
  await using lan = new Lan();
  const [founder, server, member] = [
    await lan.machine("gpu1"),
    await lan.machine("gpu2"),
    await lan.machine("laptop"),
  ];
  await using _names = await serveNames(ROUTER, {
    "gpu1.example.org": founder.address,
    "gpu2.example.org": server.address,
  });
  const files = workstationFiles(founder.env);
  const folder = join(founder.home, ".local/state/dekuper/labs/lab");
  const read = (path: string): Network => JSON.parse(readFileSync(path, "utf8"));
  const published = () => read(join(folder, "network.json"));
  const untilFollowed = () =>
    until("the workstation's file", () => read(files.network).lab?.serial === published().lab?.serial);
  const task = (name: string, command: string, fields: TaskFields = {}): string => {
    const content = smallTask(name, command, { template: undefined, image: "busybox", ...fields });
    writeFileSync(join(member.home, "project", `${name}.yaml`), JSON.stringify(content));
    return `run ${name}.yaml --yes`;
  };
  const step = (name: string, work: () => Promise<void>): Promise<void> =>
    t.test(name, () =>
      work().catch(async (error: unknown) => {
        console.error(await serviceOf(founder.env).lastLines());
        throw error;
      }),
    );
  /** Stores the lab's busybox under another digest, as a rebuild would. */
  const rebuildBusybox = (label: string): string => {
    const pathOf = (digest: string) => contentPath(join(folder, "images"), "manifests", digest);
    const manifest = JSON.parse(readFileSync(pathOf(digestOf(`${published().images.busybox}`)), "utf8"));
    const text = JSON.stringify({ ...manifest, annotations: { label } });
    const digest = `sha256:${hash("sha256", text)}`;
    writeFileSync(pathOf(digest), text);
    return digest;
  };

  const create = "market create lab --no-app --images busybox,agent";
  const invitationOf = async (line: string): Promise<string> =>
    (await founder.start(`${released} ${line}`).json<{ invitation: string }>()).invitation;
  const invitation = await invitationOf(`${create} --host gpu1.example.org`);
  const serverInvitation = await invitationOf("market invite --node");
  const memberInvitation = await invitationOf("market invite --name ada --credits 50");
  const former = published().images.busybox ?? assert.fail();
  // The second workstation has a Kubernetes of its own, and stays drained so that all runs go to the first.
  const own = clusterLayout(join(server.home, "own"));
  t.after(() => stopCluster(own.stateDir, { remove: true }));
  const joinOnOwnCluster = async (): Promise<void> => {
    const cluster = { name: "own", stateDir: own.stateDir, cacheDir: defaultCacheDir(), images: [] };
    // With `workstation`, containerd reads the lab's `certs.d`, as the join asks an owner to arrange.
    const workstation = { memoryBytes: 2 ** 30, diskBytes: 2 ** 30 };
    const access = { registry: registryOf(published()), internet: true, workstation };
    await server.run(calling("src/index.ts", "startCluster", { ...cluster, ...access }));
    await server.run(`${released} node join ${serverInvitation} --kubeconfig ${own.kubeconfig}`);
    await server.run(`${released} node drain`);
  };
  await Promise.all([
    founder.run(`${released} node join ${invitation}`),
    joinOnOwnCluster(),
    member.run(`${released} market join ${memberInvitation}`),
  ]);

  const answerOf = <Answer>(machine: Machine, line: string): Promise<Answer> => machine.start(line).json();
  const { offer } = await answerOf<{ offer: NodeOffer }>(founder, `${released} node status`);
  const resources = { memory: `${Math.floor(0.6 * (offer.machines[0]?.memoryMiB ?? 0))}Mi` };
  const saving = `cd "$CHECKPOINT_DIR"; cat note && exit; trap 'echo saved at $((6 * 7)) > note; exit 1' TERM; echo begun; sleep 3000 & wait`;
  const saver = member.start(
    `exec env ${released.replace(" --json", "")} ${task("saver", saving, { resources })}`,
  );
  await saver.until(/^begun$/m);
  await saver[Symbol.asyncDispose]();
  const waiting = task("waiting", "echo $((6 * 7)) waited", { resources });
  const { queue } = await answerOf<{ queue: object }>(member, `${released} ${waiting} --wait --detach`);
  assert.partialDeepStrictEqual(queue, { position: 1 });
  // The old command's supervisor would end the run when it meets the upgraded workstation.
  process.kill((await answerOf<{ supervisor: number }>(member, `${released} show waiting`)).supervisor);
  const ticketsNow = (): { id: string; since: number }[] => {
    using db = new DatabaseSync(join(files.state, "oracle.sqlite"), { readOnly: true });
    return JSON.parse(`${db.prepare("SELECT value FROM meta WHERE key = 'tickets'").get()?.value}`);
  };
  const tickets = ticketsNow()
    .slice(-1)
    .map(({ id, since }) => ({ id, since }));

  await step("refuses to upgrade a workstation that has a run", async () => {
    const [run = assert.fail()] = readHoldings(files.state).runs;
    assert.match(
      await founder.run(`${current} node join`, 1),
      new RegExp(`${run.taskId.slice(0, 10)}.*node drain`),
    );
  });

  await founder.run(`${released} node drain --by now --controllers`);
  await until("the end of the drain", () => readHoldings(files.state).runs.length === 0);
  const membersOf = async (command: string): Promise<object[]> => {
    type Roster = Record<"members" | "nodes", { name: string; address: string; status: string }[]>;
    const { members, nodes } = await answerOf<Roster>(founder, `${command} market members`);
    return [...members, ...nodes].map(({ name, address, status }) => ({ name, address, status }));
  };
  const members = await membersOf(released);
  const { free } = await answerOf<{ free: string }>(member, `${released} account show`);
  const before = published();

  await step("sells nothing on its owner's cluster while the founder has the old agent", async () => {
    assert.match(await server.run(`${current} node join`, 1), /agent image does not speak.*the founder/);
  });

  await founder.json(`${create} --host gpu1.example.org`);
  await founder.run(`${current} node join`);

  await step("keeps its chain, members, balances and queue", async () => {
    assert.deepEqual(published().deployment, before.deployment);
    assert.partialDeepStrictEqual(members, [{ name: "ada", status: "active" }]);
    assert.deepEqual(await membersOf(current), members);
    assert.equal((await member.json("account show")).free, free);
    assert.partialDeepStrictEqual(ticketsNow(), tickets);
  });

  await founder.run("dekuper node resume");

  await step("takes the founder's new agent by itself on its owner's cluster", async () => {
    assert.notEqual(published().images.agent, before.images.agent);
    let problems: NodeStatus["problems"] | undefined;
    const hasPassed = async (): Promise<boolean | undefined> => {
      problems = (await server.json("node status")).daemon?.problems;
      return problems?.every(({ reason }) => reason === "draining");
    };
    const context = (): string => JSON.stringify(problems);
    await until("a passed self-test", hasPassed, { intervalMs: 5_000, timeoutMs: 180_000, context });
  });
  await server.json(`--yes node retire ${(await server.json("node status")).address}`);
  await server.run("dekuper node leave --yes");
  await stopCluster(own.stateDir, { remove: true });

  await step("tells a member's old command to upgrade", async () => {
    assert.match(await member.run(`${released} ${task("outdated", "true")}`, 1), /Upgrade Dekuper here/);
  });

  await step("starts the waiting run with its ticket, and resumes the drained one", async () => {
    assert.match(await member.run("dekuper attach waiting"), /42 waited/);
    assert.deepEqual(ticketsNow(), []);
    assert.match(await member.run("dekuper run saver.yaml --resume --wait --yes"), /saved at 42/);
  });

  const service = lockHolder(serviceLockOf(files))?.pid ?? assert.fail();
  const ctr = ctrOf((await prepare()).binDir, clusterLayout(files.cluster).containerdSocket);

  await step("pulls a renewed image by itself, and the former one when a task needs it", async () => {
    const busybox = former.replace(digestOf(former), rebuildBusybox("renewed"));
    await publishNetwork(folder, (network) => withImages(network, { busybox }));
    await until("the renewed image", async () => {
      const pinned = await ctr(["images", "list", "--quiet", 'labels."io.cri-containerd.pinned"==pinned']);
      return pinned.includes(busybox) && !pinned.includes(former);
    });
    const unpulled = former.replace(digestOf(former), rebuildBusybox("former"));
    await publishNetwork(folder, (network) => ({
      ...network,
      lab: { ...network.lab, formerImages: [...(network.lab?.formerImages ?? []), unpulled] },
    }));
    await untilFollowed();
    const resumed = task("former", "echo $((6 * 7)) former", { image: unpulled });
    assert.match(await member.run(`dekuper ${resumed}`), /42 former/);
  });

  const digest = rebuildBusybox("own");
  const pem = await newCertificate("gpu1.example.org");
  writeFileSync(join(founder.home, "tls.pem"), pem);
  writeFileSync(join(founder.home, "ca.pem"), new X509Certificate(pem).toString());
  const serving = `exec node ${join(import.meta.dirname, "lab-servers.ts")} ${folder}/images ${digest}`;
  const servers = [founder.start(`${serving} ~/tls.pem`), server.start(serving)] as const;
  await Promise.all(servers.map((program) => program.until(/listening/)));
  const ask = (host: string) => `wget -qO- -T 20 http://${host} | sed "s/^/${host} is /" || true`;
  const asking = ["gpu1.example.org:5001", "gpu2.example.org:5001", "gpu1.example.org:5002"]
    .map(ask)
    .join("; ");
  const network = ["gpu1.example.org", "gpu2.example.org"];

  const refusal = async (words: string): Promise<string> => {
    const program = member.start(`dekuper ${words}`);
    const code = await program.ended;
    assert.ok(code, program.tail());
    return program.said(code);
  };

  await step("names the founder's command for a registry or a host that is closed", async () => {
    for (const image of ["gpu2.example.org:5000/app:1", `gpu2.example.org:5000/app@${digest}`])
      assert.match(
        await refusal(task("closed", "true", { image })),
        /dekuper market allow --registry gpu2\.example\.org:5000/,
      );
    assert.match(
      await refusal(task("closed", "wget -qO- http://gpu2.example.org:5001", { network })),
      /dekuper market allow gpu2\.example\.org:5001/,
    );
  });

  for (const words of [
    "gpu1.example.org:5001",
    "http://gpu2.example.org:5001",
    "--registry gpu1.example.org:5000 --ca ~/ca.pem",
    "--registry http://gpu2.example.org:5000",
  ])
    await founder.run(`dekuper market allow ${words}`);
  await untilFollowed();

  await step("lets a task use the registry on its workstation, and only the named ports", async () => {
    const said = await member.run(
      `dekuper ${task("here", asking, { image: "gpu1.example.org:5000/app:1", network })}`,
    );
    assert.match(said, /gpu1\.example\.org:5001 is port 5001 .*gpu2\.example\.org:5001 is port 5001/);
    assert.doesNotMatch(said, /is port 5002/);
    assert.match(servers[0].stdout(), /manifests\/sha256:\w+ by containerd/);
  });

  await step("lets a task use a registry without TLS on another machine", async () => {
    const there = task("there", "echo $((6 * 7)) there", { image: "gpu2.example.org:5000/app:1" });
    assert.match(await member.run(`dekuper ${there}`), /42 there/);
    assert.match(servers[1].stdout(), /manifests\/sha256:\w+ by containerd/);
  });

  await step("closes a host and a registry again", async () => {
    await founder.json("market allow --remove gpu1.example.org:5001");
    const left = await founder.json("market allow --remove --registry gpu2.example.org:5000");
    assert.deepEqual(
      [left.privateHosts, left.registries],
      [["gpu2.example.org:5001"], ["https://gpu1.example.org:5000"]],
    );
    await untilFollowed();
    const said = await member.run(`dekuper ${task("again", asking, { network })}`);
    assert.deepEqual(said.match(/\S+(?= is port)/g), ["gpu2.example.org:5001"]);
  });

  await step(
    "moves to another name, port and certificate while a run and its supervisor continue",
    async () => {
      const running = member.start(
        `dekuper ${task("held", `echo begun $((6 * 7)); ${HOLD}; echo done $((6 * 7))`)}`,
      );
      await running.until(/begun 42/);
      for (const { home } of [founder, member])
        appendFileSync(join(home, "hosts"), `${founder.address} lab.example.org\n`);
      const refused = founder.start(`dekuper ${create} --host gpu2.example.org --move`);
      assert.notEqual(await refused.ended, 0);
      assert.match(refused.stderr().replace(/\s+/g, " "), /does not lead to this machine/);
      await founder.run(`dekuper ${create} --host lab.example.org --port 4444 --move --new-certificate`);
      await untilFollowed();
      await member.start(`dekuper shell held -- ${RELEASE.map(shellQuote).join(" ")}`).ended;
      assert.match(await running.said(), /done 42/);
      assert.equal(read(files.network).lab?.url, "https://lab.example.org:4444");
      assert.equal(lockHolder(serviceLockOf(files))?.pid, service);
    },
  );

  await step("pulls from the founder under a name that the certificate lacks", async () => {
    appendFileSync(join(founder.home, "hosts"), `${founder.address} other.example.org\n`);
    await founder.json(`${create} --host other.example.org --port 4444 --move`);
    const busybox = former.replace(digestOf(former), rebuildBusybox("moved"));
    await publishNetwork(folder, (network) => withImages(network, { busybox }));
    await until("the image", async () => (await ctr(["images", "list", "--quiet"])).includes(busybox));
  });
});
