/** The gate of gate.ts on Kubernetes: an admission policy gives pods a scheduling gate, which this controller removes. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ApiClient } from "../control-plane/api-client.ts";
import { nodePath } from "../control-plane/node.ts";
import { GPU_RESOURCE } from "../devices/gpus.ts";
import { pullIfMissing, registryHostOf } from "../images/pull.ts";
import type { ClusterLayout } from "../layout.ts";
import type { ClusterSettings } from "../settings.ts";
import { CudaTorchGate, TEST_POD_LABEL } from "./gate.ts";
import { addCudaImage } from "./image.ts";

interface Pod {
  metadata: { name: string; namespace: string; annotations?: Record<string, string> };
  spec: { schedulingGates?: { name: string }[]; containers: { image: string }[] };
}

/** Also the label that tells the daemon that this machine adds CUDA to the torch image. */
const GATE = "dekuper.io/cuda-torch";
const POLICY = "dekuper-cuda-torch";
const ADMISSION = "admissionregistration.k8s.io";
const POLL_MS = 500;

/**
 * Returns how the references of the torch images begin, if the cluster needs CUDA variants of them. A lab has one for each upgrade
 * that changed it. Only the first machine can have real GPUs.
 */
function torchPrefixOf({ gpus, images, registry }: ClusterSettings): string | undefined {
  if (!gpus?.real) return undefined;
  if (registry && (registry.host ?? registry.images.torch)) return `${registryHostOf(registry)}/torch@`;
  return images.find(({ name }) => name === "torch")?.reference.replace(/@.*/, "@");
}

/** Mutating admission policies are a beta in conda's Kubernetes 1.34, and stable from 1.36. */
export function admissionFlags(settings: ClusterSettings): string[] {
  if (settings.distribution !== "conda" || torchPrefixOf(settings) === undefined) return [];
  return ["--feature-gates=MutatingAdmissionPolicy=true", `--runtime-config=${ADMISSION}/v1beta1=true`];
}

/** Applies the policy, and returns whether it is in force yet. */
export async function applyGatePolicy(api: ApiClient, settings: ClusterSettings): Promise<boolean> {
  const prefix = torchPrefixOf(settings);
  const apiVersion = `${ADMISSION}/${settings.distribution === "conda" ? "v1beta1" : "v1"}`;
  const pathOf = (resource: string): string => `/apis/${apiVersion}/${resource}/${POLICY}`;
  if (prefix === undefined) return true;
  const apply = (resource: string, kind: string, spec: object): Promise<unknown> =>
    api.call(`${pathOf(resource)}?fieldManager=${POLICY}`, {
      method: "PATCH",
      contentType: "application/apply-patch+yaml",
      body: { apiVersion, kind, metadata: { name: POLICY }, spec },
    });
  await apply("mutatingadmissionpolicies", "MutatingAdmissionPolicy", policyFor(prefix));
  await apply("mutatingadmissionpolicybindings", "MutatingAdmissionPolicyBinding", { policyName: POLICY });
  await api.call(nodePath(settings.name), {
    method: "PATCH",
    contentType: "application/merge-patch+json",
    body: { metadata: { labels: { [GATE]: "true" } } },
  });
  const image = `${prefix}sha256:${"0".repeat(64)}`;
  const containers = [{ name: "main", image, resources: { limits: { [GPU_RESOURCE]: "1" } } }];
  const body = { metadata: { name: POLICY }, spec: { containers } };
  return isGated(await api.call("/api/v1/namespaces/default/pods?dryRun=All", { method: "POST", body }));
}

function policyFor(prefix: string): object {
  const needsCuda = `object.spec.containers.exists(c, c.image.startsWith("${prefix}") && has(c.resources.limits) && "${GPU_RESOURCE}" in c.resources.limits)`;
  const addGate = `Object{spec: Object.spec{schedulingGates: [Object.spec.schedulingGates{name: "${GATE}"}]}}`;
  return {
    matchConstraints: {
      resourceRules: [{ apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["pods"] }],
      objectSelector: {
        matchExpressions: [{ key: TEST_POD_LABEL.name, operator: "NotIn", values: [TEST_POD_LABEL.value] }],
      },
    },
    matchConditions: [{ name: "needs-cuda", expression: needsCuda }],
    mutations: [{ patchType: "ApplyConfiguration", applyConfiguration: { expression: addGate } }],
    reinvocationPolicy: "Never",
  };
}

const isGated = ({ spec }: Pod): boolean => spec.schedulingGates?.some(({ name }) => name === GATE) ?? false;

export interface ControllerOptions {
  readonly api: ApiClient;
  readonly layout: ClusterLayout;
  readonly settings: ClusterSettings;
  readonly onError: (error: unknown) => void;
  readonly signal: AbortSignal;
}

/** Updates the gated pods until the signal fires. */
export async function followGatedPods({
  api,
  layout,
  settings,
  onError,
  signal,
}: ControllerOptions): Promise<void> {
  const { gpus, binDir, cacheDir } = settings;
  const prefix = torchPrefixOf(settings);
  if (gpus === undefined || prefix === undefined) return;
  const gates = new Map<string, CudaTorchGate<string>>();
  const newGate = (base: string): CudaTorchGate<string> =>
    new CudaTorchGate(gpus, async (build, onProgress) => {
      if (settings.registry) await pullIfMissing(base, binDir, layout, signal);
      return addCudaImage(build, { base, binDir, cacheDir, layout, onProgress, signal });
    });
  while (!signal.aborted) {
    try {
      const { items } = await api.call<{ items: Pod[] }>("/api/v1/pods?fieldSelector=spec.nodeName=", {
        signal,
      });
      for (const { metadata, spec } of items.filter(isGated)) {
        const base = spec.containers.find(({ image }) => image.startsWith(prefix))?.image ?? prefix;
        const gate = gates.get(base) ?? newGate(base);
        gates.set(base, gate);
        const update = gate.updateFor(metadata.annotations);
        if (update === undefined) continue;
        const body: Pod = {
          metadata: { ...metadata, annotations: update.annotations },
          spec: update.image === undefined ? spec : released(spec, base, update.image),
        };
        await api.call(`/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}`, {
          method: "PUT",
          body,
          signal,
        });
      }
    } catch (error) {
      onError(error);
    }
    await sleep(POLL_MS);
  }
}

function released(spec: Pod["spec"], base: string, image: string): Pod["spec"] {
  return {
    ...spec,
    schedulingGates: spec.schedulingGates?.filter(({ name }) => name !== GATE) ?? [],
    containers: spec.containers.map((container) =>
      container.image === base ? { ...container, image } : container,
    ),
  };
}
