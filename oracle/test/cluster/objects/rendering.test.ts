import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RESERVED_ENV } from "@dekuper/protocol";
import { environmentOf } from "../../../src/cluster/agents/environment.ts";
import { renderPodGroup } from "../../../src/cluster/objects/job.ts";
import { renderTaskPullSecret } from "../../../src/cluster/objects/login.ts";
import { namespaceOf } from "../../../src/cluster/objects/names.ts";
import { renderIsolationObjects, renderNamespace } from "../../../src/cluster/objects/network-policies.ts";
import { parseQuantity } from "../../../src/cluster/objects/quantity.ts";
import { diskFullGraceMiB } from "../../../src/cluster/objects/resources.ts";
import { aTaskSpec } from "../../task-spec.ts";
import { anOrder, jobOf, node } from "../builders.ts";

describe("a lease's namespace", () => {
  it("has the API server enforce pod security `restricted`", () => {
    const labels = renderNamespace(node, anOrder()).metadata?.labels ?? {};
    assert.equal(labels["pod-security.kubernetes.io/enforce"], "restricted");
  });

  it("says whose it is, in labels for selection and in annotations with the whole ids", () => {
    const order = anOrder();
    const { labels = {}, annotations = {} } = renderNamespace(node, order).metadata ?? {};
    for (const value of Object.values(labels)) assert.match(value, /^[A-Za-z0-9._-]{1,63}$/);
    assert.equal(labels["dekuper.io/node"], node);
    assert.equal(annotations["dekuper.io/task-id"], order.taskId);
  });

  it("has a name of its own for each lease", () => {
    const nameOf = (change: object) => renderNamespace(node, { ...anOrder(), ...change }).metadata?.name;
    const names = [nameOf({}), nameOf({ index: 63 }), nameOf({ taskId: `0x${"44".repeat(32)}` })];
    assert.equal(new Set(names).size, 3);
    for (const name of names) assert.match(name ?? "", /^dkp-[0-9a-f]{16}-\d+$/);
  });

  it("holds an account without a token, and a policy by which its pods reach each other only", () => {
    const [account, policy] = renderIsolationObjects(node, anOrder());
    assert.equal(account.automountServiceAccountToken, false);
    assert.deepEqual(policy.spec, {
      podSelector: {},
      policyTypes: ["Ingress", "Egress"],
      ingress: [{ from: [{ podSelector: {} }] }],
      egress: [{ to: [{ podSelector: {} }] }],
    });
  });

  it("lets the daemon's address reach the port for parts, and nothing else", () => {
    const [, { spec }] = renderIsolationObjects(node, anOrder(), ["10.1.2.3"]);
    assert.deepEqual(spec.ingress, [
      { from: [{ podSelector: {} }] },
      { from: [{ ipBlock: { cidr: "10.1.2.3/32" } }], ports: [{ protocol: "TCP", port: 29_399 }] },
    ]);
  });
});

describe("a lease's Job", () => {
  it("has a pod for each worker, replaces lost ones, and ends after the time limit and a day", () => {
    const { job, spec } = jobOf(anOrder({}, 8));
    assert.deepEqual([job.completionMode, job.completions, job.parallelism], ["Indexed", 8, 8]);
    assert.deepEqual(
      [job.backoffLimitPerIndex, job.podReplacementPolicy],
      [2 ** 31 - 1, "TerminatingOrFailed"],
    );
    assert.equal(job.activeDeadlineSeconds, 3_600 + 60 + 86_400);
    assert.equal(spec.restartPolicy, "Never");
  });

  it("keeps autoscalers off its machines", () => {
    const annotations = Object.entries(jobOf().job.template.metadata?.annotations ?? {});
    assert.deepEqual(annotations, [
      ["cluster-autoscaler.kubernetes.io/safe-to-evict", "false"],
      ["karpenter.sh/do-not-disrupt", "true"],
    ]);
  });

  it("has the scheduler place all pods or none where that is possible", () => {
    assert.equal(jobOf().spec.schedulingGroup, undefined);
    assert.deepEqual(jobOf(anOrder({}, 3), { gangs: true }).spec.schedulingGroup, { podGroupName: "worker" });
    const { metadata, spec } = renderPodGroup(node, anOrder({}, 3));
    assert.deepEqual([metadata.name, spec], ["worker", { schedulingPolicy: { gang: { minCount: 3 } } }]);
  });
});

describe("a worker's pod", () => {
  it("shares no network, processes, files or ports with its machine", () => {
    const { spec, containers } = jobOf(anOrder({ gpus: 1, gpuModel: "NVIDIA-H100" }));
    for (const shared of ["hostNetwork", "hostPID", "hostIPC", "shareProcessNamespace"] as const)
      assert.ok(!spec[shared], shared);
    for (const { ports } of containers) assert.equal(ports, undefined);
    for (const volume of spec.volumes ?? [])
      assert.deepEqual(Object.keys(volume).toSorted(), ["emptyDir", "name"]);
  });

  it("gets a private image with a secret that only its own namespace has", () => {
    const order = anOrder();
    assert.equal(jobOf(order).spec.imagePullSecrets, undefined);
    const isPrivate = { ...order, envelope: { ...order.envelope, isPrivate: true as const } };
    assert.deepEqual(jobOf(isPrivate).spec.imagePullSecrets, [{ name: "login" }]);
    // The machine may have the image already, by the login of another consumer.
    const policies = jobOf(isPrivate).spec.containers.map(({ imagePullPolicy }) => imagePullPolicy);
    assert.deepEqual(policies, ["IfNotPresent", "Always", "Always"]);
    const login = { username: "me", password: "secret" };
    const hostsOf = (image: string) => {
      const wanted = { ...isPrivate, envelope: { ...isPrivate.envelope, image } };
      const { metadata, data } = renderTaskPullSecret(node, wanted, login);
      assert.equal(metadata?.namespace, namespaceOf(order));
      return JSON.parse(Buffer.from(data?.[".dockerconfigjson"] ?? "", "base64").toString()).auths;
    };
    const digest = `sha256:${"ab".repeat(32)}`;
    assert.deepEqual(hostsOf(`ghcr.io/me/app@${digest}`), { "ghcr.io": login });
    assert.deepEqual(hostsOf(`docker.io/me/app@${digest}`), { "https://index.docker.io/v1/": login });
  });

  it("has a user namespace of its own if the cluster takes it", () => {
    assert.equal(jobOf().spec.hostUsers, false);
    assert.equal(jobOf(anOrder(), { userNamespaces: false }).spec.hostUsers, undefined);
  });

  it("has no token, no service links and no resolver", () => {
    const { spec } = jobOf();
    assert.equal(spec.automountServiceAccountToken, false);
    assert.equal(spec.enableServiceLinks, false);
    assert.equal(spec.dnsPolicy, "None");
  });

  it("runs as the image's own user in a user namespace, and as an ordinary user without one", () => {
    const { seccompProfile, ...own } = jobOf().spec.securityContext ?? {};
    assert.deepEqual(own, {});
    const plain = jobOf(anOrder(), { userNamespaces: false });
    const { runAsNonRoot, runAsUser } = plain.spec.securityContext ?? {};
    assert.deepEqual([runAsNonRoot, runAsUser], [true, 1000]);
    assert.ok(plain.main.volumeMounts?.some(({ mountPath }) => mountPath === "/etc/passwd"));
  });

  it("copies the agent in a hook of its first container, which requests nothing", () => {
    const { spec } = jobOf();
    const [{ name, lifecycle, resources } = { name: "" }] = spec.containers;
    assert.deepEqual([spec.initContainers, name], [undefined, "prepare"]);
    assert.equal(lifecycle?.postStart?.exec?.command?.at(-1), "init");
    assert.deepEqual(Object.values(resources?.requests ?? {}).map(parseQuantity), [0, 0, 0]);
  });

  it("has the task's image in the helper too, so that both are the same user", () => {
    const { containers, main } = jobOf();
    assert.equal(containers.find(({ name }) => name === "helper")?.image, main.image);
  });

  it("gives no container capabilities, and ours no file system that it can change", () => {
    const { containers } = jobOf();
    assert.equal(containers.length, 3);
    for (const { name, securityContext } of containers) {
      assert.deepEqual(securityContext?.capabilities, { drop: ["ALL"] }, name);
      assert.equal(securityContext?.allowPrivilegeEscalation, false);
      assert.equal(securityContext?.privileged, false);
      assert.equal(securityContext?.readOnlyRootFilesystem === true, name !== "main", name);
      assert.equal(securityContext?.seccompProfile?.type, "RuntimeDefault");
    }
  });

  it("lets the task write its own folders, and nothing of ours", () => {
    assert.ok(!jobOf().main.volumeMounts?.some(({ name }) => name === "private"));
    const writable = jobOf().main.volumeMounts?.filter(({ readOnly }) => readOnly !== true);
    assert.deepEqual(writable?.map(({ mountPath }) => mountPath).toSorted(), [
      "/checkpoint",
      "/dekuper/cache",
      "/dev/shm",
      "/input",
      "/output",
      "/tmp",
    ]);
  });

  it("bounds every volume, and counts /dev/shm as the task's memory", () => {
    for (const memoryMiB of [16, 64, 100, 4096]) {
      const { spec, main } = jobOf(anOrder({ memoryMiB }));
      for (const { emptyDir } of spec.volumes ?? []) assert.ok(parseQuantity(emptyDir?.sizeLimit ?? "x") > 0);
      const shm = spec.volumes?.find(({ name }) => name === "shm")?.emptyDir;
      assert.equal(shm?.medium, "Memory");
      const limit = parseQuantity(main.resources?.limits?.memory ?? "x");
      assert.equal(limit, memoryMiB * 2 ** 20);
      assert.ok(parseQuantity(shm?.sizeLimit ?? "x") <= limit);
    }
  });

  it("requests the ordered storage, and lets the kubelet step in only far beyond what the agent allows", () => {
    for (const storageMiB of [1, 64, 10_000, 1_000_000]) {
      const { spec, main } = jobOf(anOrder({ storageMiB }));
      const { requests, limits } = main.resources ?? {};
      assert.equal(requests?.["ephemeral-storage"], `${storageMiB}Mi`);
      const folders = spec.volumes?.filter(({ name }) => /^(input|output|checkpoint|tmp)$/.test(name)) ?? [];
      const allowed = (storageMiB + diskFullGraceMiB({ storageMiB })) * 2 ** 20;
      for (const limit of [
        limits?.["ephemeral-storage"],
        ...folders.map(({ emptyDir }) => emptyDir?.sizeLimit),
      ]) {
        const margin = (parseQuantity(limit ?? "x") - allowed) / 2 ** 30;
        assert.ok(margin >= 24 && margin <= 32, `${limit} for ${storageMiB} MiB`);
      }
    }
  });

  it("shares its CPU request with the agent only if that carries traffic between providers", () => {
    const requestsOf = (vCpus: number, more: { providers?: number }) => {
      const order = anOrder({ vCpus });
      const { containers } = jobOf({ ...order, envelope: { ...order.envelope, ...more } }).spec;
      return Object.fromEntries(containers.map(({ name, resources }) => [name, resources?.requests?.cpu]));
    };
    assert.deepEqual(requestsOf(3, {}), { prepare: "0m", main: "3000m", helper: "0m" });
    assert.deepEqual(requestsOf(3, { providers: 2 }), { prepare: "0m", main: "1500m", helper: "1500m" });
    assert.deepEqual(requestsOf(64, { providers: 2 }), { prepare: "0m", main: "60000m", helper: "4000m" });
  });

  it("has /dev/shm as ordered, else half of the memory, and never more than that", () => {
    const shmOf = (shmMiB: number, memoryMiB: number) =>
      jobOf(anOrder({ shmMiB, memoryMiB })).spec.volumes?.find(({ name }) => name === "shm")?.emptyDir
        ?.sizeLimit;
    assert.deepEqual([shmOf(0, 4096), shmOf(3000, 4096), shmOf(5000, 4096)], ["2048Mi", "3000Mi", "4096Mi"]);
  });
});

describe("the GPUs of a pod", () => {
  it("are hidden if none were ordered", () => {
    assert.deepEqual(jobOf().main.env, [{ name: "NVIDIA_VISIBLE_DEVICES", value: "void" }]);
  });

  it("come without the other devices that an image can ask NVIDIA's runtime for", () => {
    assert.deepEqual(
      jobOf(anOrder({ gpus: 1 })).main.env?.map(({ name, value }) => `${name}=${value}`),
      [
        "NVIDIA_MOFED=disabled",
        "NVIDIA_NVSWITCH=disabled",
        "NVIDIA_GDS=disabled",
        "NVIDIA_GDRCOPY=disabled",
        "NVIDIA_IMEX_CHANNELS=",
      ],
    );
  });
});

describe("a command's environment", () => {
  const addresses = ["10.0.0.7", "10.0.0.8", "10.0.0.9"];
  const place = { taskId: anOrder().taskId, attempt: 2, rank: 1, addresses };

  it("tells torchrun and others who they are", () => {
    const variables = environmentOf(aTaskSpec({ workers: 3 }, { gpus: 4 }), place);
    const wanted = {
      NNODES: "3",
      NODE_RANK: "1",
      NODE_IPS: "worker-0,worker-1,worker-2",
      MASTER_ADDR: "worker-0",
      ATTEMPT: "2",
      PET_NNODES: "3",
      PET_NODE_RANK: "1",
      PET_NPROC_PER_NODE: "4",
      PET_MASTER_ADDR: "worker-0",
      CHECKPOINT_DIR: "/checkpoint",
    };
    for (const [name, value] of Object.entries(wanted)) assert.equal(variables[name], value, name);
    const threadsOf = (gpus: number, ...command: string[]) =>
      environmentOf(aTaskSpec({ command }, { gpus, vCpus: 16 }), place).OMP_NUM_THREADS;
    assert.deepEqual(
      [threadsOf(0, "a"), threadsOf(4, "a"), threadsOf(0, "sh", "-c", "torchrun --nproc_per_node=32 a")],
      ["16", "4", "1"],
    );
    assert.equal(environmentOf(aTaskSpec(), { ...place, rank: 0 }).PET_NPROC_PER_NODE, "1");
  });

  it("has the setup only if the task has one", () => {
    assert.equal(environmentOf(aTaskSpec({ setup: "pip install x" }), place).DEKUPER_SETUP, "pip install x");
    assert.ok(!("DEKUPER_SETUP" in environmentOf(aTaskSpec(), place)));
  });

  it("counts only the workers that take part, if others are missing", () => {
    const variables = environmentOf(aTaskSpec({ workers: 4 }), {
      ...place,
      rank: 3,
      addresses: ["", "10.0.0.8", "", "10.0.0.9"],
    });
    const { NNODES, NODE_RANK, PET_NODE_RANK, MASTER_ADDR, NODE_IPS } = variables;
    assert.deepEqual([NNODES, NODE_RANK, PET_NODE_RANK], ["2", "1", "1"]);
    assert.deepEqual([MASTER_ADDR, NODE_IPS], ["worker-1", "worker-1,worker-3"]);
  });

  it("keeps JAX and TensorFlow from taking a shared GPU's memory at their start", () => {
    const settingsOf = (spec: { perGpu?: number }) => {
      const variables = environmentOf(aTaskSpec(spec, { gpus: 1 }), place);
      return [variables.XLA_PYTHON_CLIENT_PREALLOCATE, variables.TF_FORCE_GPU_ALLOW_GROWTH];
    };
    assert.deepEqual(settingsOf({ perGpu: 2 }), ["false", "true"]);
    assert.deepEqual(settingsOf({}), [undefined, undefined]);
  });

  it("can be changed by the task, except for the variables that are reserved", () => {
    const env = { PIP_ROOT_USER_ACTION: "warn", NCCL_DEBUG: "INFO", MINE: "1", NODE_RANK: "9" };
    const variables = environmentOf(aTaskSpec({ env }), place);
    assert.deepEqual(
      [variables.PIP_ROOT_USER_ACTION, variables.NCCL_DEBUG, variables.MINE],
      ["warn", "INFO", "1"],
    );
    assert.equal(variables.NODE_RANK, "1");
    const plain = environmentOf(aTaskSpec(), place);
    const replaced = environmentOf(
      aTaskSpec({ env: Object.fromEntries(Object.keys(plain).map((name) => [name, "theirs"])) }),
      place,
    );
    for (const name of Object.keys(plain))
      assert.equal(replaced[name] === "theirs", !RESERVED_ENV.test(name), name);
  });
});

describe("a Kubernetes quantity", () => {
  const known: [string, number][] = [
    ["0", 0],
    ["2", 2],
    ["1500m", 1.5],
    ["0.5", 0.5],
    [".5", 0.5],
    ["250000000n", 0.25],
    ["3u", 3e-6],
    ["1k", 1000],
    ["64Mi", 64 * 2 ** 20],
    ["32876536Ki", 32_876_536 * 1024],
    ["2Pi", 2 * 2 ** 50],
    ["1Ei", 2 ** 60],
    ["12E", 12e18],
    ["1e3", 1000],
    ["12E2", 1200],
    ["1e-3", 0.001],
    ["+5", 5],
  ];
  for (const [text, value] of known)
    it(`${text} is ${value}`, () => assert.equal(parseQuantity(text), value));

  it("is not a number if the text is not one", () => {
    for (const text of ["", "Mi", "1 Gi", "1gi", "1KB", "x"])
      assert.ok(Number.isNaN(parseQuantity(text)), text);
  });
});
