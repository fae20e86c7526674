/** What Kubernetes' controllers and scheduler do for the daemon. They only read and write objects. */
import { randomUUID } from "node:crypto";
import { parseQuantity } from "../../../oracle/src/cluster/objects/quantity.ts";
import { type Job, type Node, type ObjectStore, type Pod, RESOURCES } from "./api/objects.ts";

const INDEX_LABEL = "batch.kubernetes.io/job-completion-index";
const OWNER_LABEL = "batch.kubernetes.io/controller-uid";
/** The daemon deletes a pod that cannot start, and relies on the Job to delay the next one. */
const BACK_OFF_MS = 10_000;
const RETRY_AT = "dekuper.io/retry-at";

/** Makes one level-triggered pass over all objects. */
export function reconcile(store: ObjectStore, now: number): void {
  emptyDeletedNamespaces(store);
  const jobs = store.list<Job>("jobs");
  for (const job of jobs) enforceDeadline(store, job, now);
  const active = jobs.filter(({ spec, status }) => !spec.suspend && status?.conditions === undefined);
  for (const pod of store.list<Pod>("pods"))
    if (!active.some((job) => owns(job, pod))) store.delete("pods", pod);
  for (const job of active) if (!isBackingOff(store, job, now)) createMissingPods(store, job);
  schedule(store);
}

const owns = (job: Job, pod: Pod): boolean => pod.metadata.labels?.[OWNER_LABEL] === job.metadata.uid;

function emptyDeletedNamespaces(store: ObjectStore): void {
  for (const namespace of store.list("namespaces")) {
    const { name, deletionTimestamp } = namespace.metadata;
    if (deletionTimestamp === undefined) continue;
    for (const resource of RESOURCES)
      for (const object of store.list(resource, name)) store.delete(resource, object);
    if (store.list("pods", name).length === 0) store.remove("namespaces", namespace);
  }
}

function enforceDeadline(store: ObjectStore, job: Job, now: number): void {
  const ageSeconds = (now - Number(job.metadata.creationTimestamp)) / 1000;
  if (job.status?.conditions || ageSeconds <= (job.spec.activeDeadlineSeconds ?? ageSeconds)) return;
  job.status = { conditions: [{ type: "Failed", status: "True", reason: "DeadlineExceeded" }] };
  store.save("jobs", job);
}

function isBackingOff(store: ObjectStore, job: Job, now: number): boolean {
  if (now < Number(job.metadata.annotations?.[RETRY_AT])) return true;
  const hasFailed = store
    .list<Pod>("pods")
    .some(
      (pod) =>
        owns(job, pod) && pod.status.containerStatuses?.[0]?.state?.terminated?.reason === "StartError",
    );
  if (hasFailed) {
    job.metadata.annotations = { ...job.metadata.annotations, [RETRY_AT]: String(now + BACK_OFF_MS) };
    store.save("jobs", job);
  }
  return hasFailed;
}

/** Replaces a pod as soon as its deletion begins. */
function createMissingPods(store: ObjectStore, job: Job): void {
  const { name, namespace = "", uid = "" } = job.metadata;
  const live = store
    .list<Pod>("pods", namespace)
    .filter((pod) => owns(job, pod) && !pod.metadata.deletionTimestamp);
  for (let index = 0; index < (job.spec.completions ?? 1); index++) {
    const hostname = `${name}-${index}`;
    if (live.some(({ spec }) => spec.hostname === hostname)) continue;
    const { metadata, spec = { containers: [] } } = structuredClone(job.spec.template);
    for (const { resources = {} } of spec.containers)
      resources.requests = { ...resources.limits, ...resources.requests };
    const labels = {
      ...metadata?.labels,
      [OWNER_LABEL]: uid,
      ...(job.spec.completionMode === "Indexed" && { [INDEX_LABEL]: String(index) }),
    };
    store.save<Pod>("pods", {
      metadata: { ...metadata, namespace, labels, name: `${hostname}-${randomUUID().slice(0, 5)}` },
      spec: { ...spec, hostname },
      status: { phase: "Pending" },
    });
  }
}

/** Binds waiting pods to the one node while their requests fit. */
function schedule(store: ObjectStore): void {
  const [node] = store.list<Node>("nodes");
  if (node === undefined) return;
  const pods = store.list<Pod>("pods");
  for (const pod of pods.filter(({ spec, metadata }) => !spec.nodeName && !metadata.deletionTimestamp)) {
    const message = shortageOf(node, [pod, ...pods.filter(({ spec }) => spec.nodeName)]);
    if (message === undefined) {
      pod.spec.nodeName = node.metadata.name;
      pod.status.conditions = [{ type: "PodScheduled", status: "True" }];
    } else if (pod.status.conditions === undefined) {
      pod.status.conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message }];
    } else continue;
    store.save("pods", pod);
  }
}

function shortageOf(node: Node, pods: readonly Pod[]): string | undefined {
  const requests = pods.flatMap(({ spec }) => spec.containers.map(({ resources }) => resources?.requests));
  const exceeded = Object.entries(node.status?.allocatable ?? {}).find(([resource, capacity]) => {
    const millis = requests.reduce(
      (sum, one) => sum + Math.round(1000 * parseQuantity(one?.[resource] ?? "0")),
      0,
    );
    return millis > 1000 * parseQuantity(capacity);
  });
  return exceeded && `Insufficient ${exceeded[0]}`;
}
