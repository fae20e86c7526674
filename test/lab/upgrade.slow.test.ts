/** A founder who is also the workstation drains and upgrades a lab of the newest release, opens the lab's servers to tasks, and moves under a run. */
import assert from "node:assert/strict";
import { hash, X509Certificate } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { it } from "node:test";
import { pathToFileURL } from "node:url";
import {
  clusterLayout,
  defaultCacheDir,
  prepareCluster,
  SUPPORTED_DISTRIBUTION,
  stopCluster,
} from "@dekuper/kubernetes";
import { type Network, type NodeOffer, shellQuote } from "@dekuper/protocol";
import { lockHolder } from "@dekuper/protocol/host";
import { workstationFiles } from "../../cli/src/commands/node/workstation.ts";
import { newCertificate } from "../../lab/src/founder/certificate.ts";
import { publishNetwork, withImages } from "../../lab/src/founder/publish.ts";
import { contentPath } from "../../lab/src/images/image-folder.ts";
import { registryOf, workingCluster } from "../../lab/src/workstation/cluster.ts";
import { serviceLockOf, serviceOf } from "../../lab/src/workstation/unit.ts";
import { loadConfig, type NodeStatus, readHoldings, statusUrlOf } from "../../oracle/src/index.ts";
import { ctrOf } from "../../packages/kubernetes/src/images/ctr.ts";
import { digestOf } from "../../packages/kubernetes/src/images/oci-archive.ts";
import { pinnedVersion } from "../../packages/kubernetes/test/build/pinned-version.ts";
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
const prepare = () =>
  prepareCluster({ cacheDir: defaultCacheDir(), distribution: SUPPORTED_DISTRIBUTION, images: ["busybox"] });

/** The release builds its own geth and installs its own Kubernetes, which the LAN could not download. */
async function prepareRelease(): Promise<void> {
  const folder = await install();
  const load = (path: string) => import(pathToFileURL(join(folder, path)).href);
  await buildPodPrograms(folder);
  await (await load("packages/provision/src/geth.ts")).ensureGeth();
  await (await load("packages/kubernetes/src/index.ts")).prepareCluster({
    cacheDir: defaultCacheDir(),
    images: ["busybox"],
  });
}

await enterNewNetwork(async () => {
  await Promise.all([bundleCommand(undefined), prepareRelease(), prepare(), ensureGeth()]);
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

  await founder.run(
    "umask 022; mkdir -p ~/disk/data; mount --bind ~/disk /mnt; echo shared > /mnt/data/note",
  );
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

  const volumes = { data: "/data" };
  await Promise.all([
    founder.run(`${released} node share /mnt/data`),
    member.run(`${released} ${task("first", "echo stored > /data/note", { volumes })}`),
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
  await member.run(`${released} ${waiting} --wait --detach`);
  const { queue, supervisor } = await until(
    "the waiting run's ticket",
    async () => {
      const shown = await answerOf<{ queue?: object; supervisor: number }>(
        member,
        `${released} show waiting`,
      );
      return shown.queue && shown;
    },
    { intervalMs: 2_000, timeoutMs: 120_000 },
  );
  assert.partialDeepStrictEqual(queue, { position: 1 });
  // The old command's supervisor would end the run when it meets the upgraded workstation.
  process.kill(supervisor);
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
  const resultsNow = (): string[] => readHoldings(files.state).results.map(({ taskId }) => taskId);
  const results = resultsNow();
  const layout = clusterLayout(files.cluster);
  const binDir = (): string => workingCluster(files)?.binDir ?? assert.fail();
  const ctr = (args: readonly string[]) => ctrOf(binDir(), layout.containerdSocket)(args);
  // No registry has this name, so only the kept store can bring it through the upgrade.
  await ctr(["images", "tag", former, "example.org/kept:1"]);

  await step("sells nothing on its owner's cluster while the founder has the old agent", async () => {
    assert.match(await server.run(`${current} node join`, 1), /agent image does not speak.*the founder/);
  });

  await founder.json(`${create} --host gpu1.example.org`);

  await step("moves to the newest Kubernetes by itself when its service meets the old cluster", async () => {
    const old = workingCluster(files) ?? assert.fail();
    assert.notEqual(old.binDir, (await prepare()).binDir);
    process.kill(lockHolder(serviceLockOf(files))?.pid ?? assert.fail(), "SIGKILL");
    await until("the end of the old service", () => !lockHolder(serviceLockOf(files)));
    const service = founder.start("DEKUPER_KUBERNETES=conda exec dekuper node serve");
    const context = (): string => service.tail();
    const isNew = (): boolean => (workingCluster(files)?.binDir ?? old.binDir) !== old.binDir;
    await until("the new cluster", isNew, { intervalMs: 500, timeoutMs: 300_000, context });
    assert.match(service.stderr(), /Restarting, because another version of Kubernetes/);
    const kubectl = `${binDir()}/kubectl --kubeconfig ${layout.kubeconfig}`;
    const { status } = await answerOf<{ status: object }>(founder, `${kubectl} get node workstation -o json`);
    assert.partialDeepStrictEqual(status, {
      nodeInfo: {
        kubeletVersion: pinnedVersion("control-plane", "k8s.io/kubernetes"),
        containerRuntimeVersion: `containerd://${pinnedVersion("containerd", "github.com/containerd/containerd/v2").slice(1)}`,
      },
    });
  });

  await founder.run(`${current} node join`);

  await step("keeps its chain, members, balances, queue, results and images", async () => {
    assert.deepEqual(published().deployment, before.deployment);
    assert.partialDeepStrictEqual(members, [{ name: "ada", status: "active" }]);
    assert.deepEqual(await membersOf(current), members);
    assert.equal((await member.json("account show")).free, free);
    assert.partialDeepStrictEqual(ticketsNow(), tickets);
    assert.notEqual(results.length, 0);
    assert.deepEqual(resultsNow(), results);
    assert.match(await ctr(["images", "list", "--quiet"]), /^example\.org\/kept:1$/m);
  });

  await founder.run("dekuper node resume");

  await step("takes the founder's new agent by itself on its owner's cluster", async () => {
    assert.notEqual(published().images.agent, before.images.agent);
    const statusUrl = statusUrlOf(loadConfig(workstationFiles(server.env).config, {}));
    let problems: NodeStatus["problems"] | undefined;
    const hasPassed = async (): Promise<boolean | undefined> => {
      problems = JSON.parse(await server.run(`curl -s --noproxy '*' ${statusUrl} || echo {}`)).problems;
      return problems?.every(({ reason }) => reason === "draining");
    };
    const context = (): string => JSON.stringify(problems);
    await until("a passed self-test", hasPassed, { intervalMs: 1_000, timeoutMs: 180_000, context });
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

  await step("gives a new run the volume and the shared folder from before", async () => {
    const reading = task("reader", "echo found $(cat /data/note /mnt/data/note)", { volumes });
    assert.match(await member.run(`dekuper ${reading}`), /found stored shared/);
  });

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

  await step(
    "closes a host and a registry again, and still uses another machine's, without TLS",
    async () => {
      await founder.json("market allow --remove gpu1.example.org:5001");
      const left = await founder.json("market allow --remove --registry gpu1.example.org:5000");
      assert.deepEqual(
        [left.privateHosts, left.registries],
        [["gpu2.example.org:5001"], ["http://gpu2.example.org:5000"]],
      );
      await untilFollowed();
      const there = task("there", asking, { image: "gpu2.example.org:5000/app:1", network });
      const said = await member.run(`dekuper ${there}`);
      assert.deepEqual(said.match(/\S+(?= is port)/g), ["gpu2.example.org:5001"]);
      assert.match(servers[1].stdout(), /manifests\/sha256:\w+ by containerd/);
    },
  );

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
