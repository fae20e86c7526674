/** A workstation's shared folders, from the owner's command to a member's pod and receipt. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { clusterLayout } from "@dekuper/kubernetes";
import { workstationFiles } from "../../cli/src/commands/node/workstation.ts";
import { workingCluster } from "../../lab/src/workstation/cluster.ts";
import type { Machine } from "./lan.ts";
import { as } from "./members.ts";

/** Like NFS, ramfs has no ID-mapped mounts. The user 1000 is the one that a pod without a user namespace runs as. */
export const DISKS = `set -e; umask 022; mkdir ~/disk; mount --bind ~/disk /mnt; cd /mnt
mkdir datasets team remote datasets/disk2
mount -t tmpfs -o mode=777 disk2 datasets/disk2; mount -t ramfs -o mode=777 remote remote
for folder in datasets datasets/disk2 team remote; do
  for name in open roots owners groups; do echo "$folder/$name" > $folder/$name; chmod 600 $folder/$name; done
  chmod 666 $folder/open; chown 1000:1000 $folder/owners; chgrp 4242 $folder/groups; chmod 660 $folder/groups
done`;
const PROBE = `set +e; for folder in datasets datasets/disk2 team remote; do
  for name in open roots owners groups; do file=$(printf /%s mnt $folder $name)
    cat $file 2>/dev/null | sed 's/^/READ:/'; (echo x >> $file) 2>/dev/null && echo WROTE:$file
  done; touch $(printf /%s mnt $folder new) 2>/dev/null && echo WROTE:$folder
done; echo "GOT:$DEKUPER_SHARED_FOLDERS"`;
const RESOURCES = { cpu: 1, memory: "256Mi", storage: "256Mi", duration: "10m" };

const found = (label: string, log: string): string[] =>
  [...log.matchAll(new RegExp(`${label}:(/?\\w[\\w/:]*)`, "g"))].map(([, path = ""]) => path);

/** The workstation has joined with `DISKS`, and shares nothing yet. It shares /mnt/datasets afterwards. `name` is a member on the laptop. */
export async function shareFolders(
  t: TestContext,
  machine: Machine,
  laptop: Machine,
  name: string,
): Promise<void> {
  const files = workstationFiles(machine.env);
  const project = join(laptop.home, "reader");
  mkdirSync(project);
  const type = (words: string): Promise<string> => laptop.run(`cd ${project}; ${as(name, words)}`);
  const writeTask = (command: string): void =>
    writeFileSync(
      join(project, "task.yaml"),
      JSON.stringify({ name: "reader", image: "busybox", command, inputs: ["."], resources: RESOURCES }),
    );

  await t.test("refuses to share the node's keys, and the folders of a pod", async () => {
    await machine.run("mkdir /mnt/all && mount --bind ~ /mnt/all");
    assert.match(await machine.run("dekuper node share /mnt/all", 1), /Dekuper keeps keys in/);
    await machine.run("umount /mnt/all");
    assert.match(await machine.run("dekuper node share /usr/lib", 1), /would cover a folder/);
    assert.deepEqual(await machine.json("node share"), { folders: [] });
  });

  await t.test("lists the shared folders for members and for their owner", async () => {
    assert.match(await machine.run("dekuper node share /mnt/datasets/"), /New tasks find \/mnt\/datasets at/);
    await machine.run(
      "dekuper node share /mnt/team --user 1000 --group 4242 --yes && dekuper node share /mnt/remote",
    );
    assert.match(await type("node status all"), /gpu1 shares \/mnt\/datasets, \/mnt\/remote, \/mnt\/team/);
    assert.match(
      await machine.run("dekuper node share"),
      /datasets the world-readable files .*team .* the group 4242/,
    );
  });

  await t.test("warns before the order of paths that a task would not find", async () => {
    writeTask("cat /mnt/datasets/opne /mnt/datasets/roots /data/imagenet /mnt/team/groups");
    const said = await type("run task.yaml --dry-run");
    assert.match(
      said,
      /opne, which no workstation has.*roots, which tasks may not read.*imagenet, which no workstation shares/,
    );
    assert.doesNotMatch(said, /names \/mnt\/team/);
  });

  await t.test("lets a task read only what is open to it in them, and write nothing", async () => {
    mkdirSync(join(project, "data"));
    symlinkSync("/mnt/datasets/disk2", join(project, "data/set"));
    writeTask(`${PROBE}; cat data/set/open /mnt/datasets/open > /output/copy; id -u; cat /proc/self/uid_map`);
    const log = await type("run task.yaml --yes --wait --to ../result");
    assert.deepEqual(found("READ", log), [
      "datasets/open",
      "datasets/disk2/open",
      "team/open",
      "team/owners",
      "team/groups",
      "remote/open",
    ]);
    assert.deepEqual(found("WROTE", log), []);
    assert.match(log, / 0 0 \d{5,} 65536/, "The task is still root of a user namespace.");
    assert.equal(
      readFileSync(join(laptop.home, "result/output/copy"), "utf8"),
      "datasets/disk2/open\ndatasets/open\n",
    );
    assert.match(
      await type("verify ../result"),
      /Unverified inputs: the task could read the shared folders \/mnt\/datasets, \/mnt\/remote, \/mnt\/team/,
    );
  });

  await t.test(
    "gives a pod no folder that the owner has not listed, and hides the files of its user",
    async () => {
      await machine.run("dekuper node unshare /mnt/team");
      const { binDir } = workingCluster(files) ?? assert.fail();
      const kubectl = `${binDir}/kubectl --kubeconfig ${clusterLayout(files.cluster).kubeconfig}`;
      const { images } = JSON.parse(readFileSync(files.network, "utf8"));
      const container = {
        name: "plain",
        image: images.busybox,
        command: ["sh", "-c", PROBE.replaceAll("$", "$$$$")],
        env: [
          { name: "DEKUPER_SHARED_FOLDERS", value: `/mnt/datasets:/mnt/team:/mnt/remote:${files.folder}` },
        ],
        securityContext: { runAsUser: 1000, runAsGroup: 1000 },
      };
      // Tasks with GPUs have this runtime.
      const spec = {
        runtimeClassName: "nvidia",
        tolerations: [{ key: "nvidia.com/gpu", operator: "Exists" }],
        restartPolicy: "Never",
        containers: [container],
      };
      const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "plain" }, spec };
      writeFileSync(join(machine.home, "pod.json"), JSON.stringify(pod));
      await machine.run(`${kubectl} create -f ~/pod.json`);
      await machine.run(`${kubectl} wait pod/plain --for=jsonpath={.status.phase}=Succeeded --timeout=300s`);
      const log = await machine.run(`${kubectl} logs plain`);
      assert.deepEqual(
        ["GOT", "READ", "WROTE"].map((label) => found(label, log)),
        [["/mnt/datasets"], ["datasets/open", "datasets/disk2/open"], []],
      );
    },
  );
}
