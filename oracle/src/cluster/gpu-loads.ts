import { text } from "node:stream/consumers";
import type { KubernetesApi, PodJson } from "./api/kubernetes-api.ts";
import type { GpuLoad } from "./driver.ts";
import { LEASE_NAMESPACE_PREFIX } from "./objects/names.ts";

/** Label selectors for DCGM exporter pods, as installed by NVIDIA's GPU operator or by the exporter's own chart. */
const DCGM_EXPORTER_SELECTORS = ["app=nvidia-dcgm-exporter", "app.kubernetes.io/name=dcgm-exporter"];
const DCGM_EXPORTER_PORT = 9400;
const SCRAPE_TIMEOUT_MS = 3_000;
/** MIG instances have no `GPU_UTIL`, but `GR_ENGINE_ACTIVE` (NVIDIA/dcgm-exporter, issue 430). */
const METRIC_LINE_PATTERN = /^DCGM_FI_(?:DEV|PROF)_(GPU_UTIL|GR_ENGINE_ACTIVE|FB_USED)\{(.*)\} (\S+)$/gm;
const METRIC_LABEL_PATTERN = /(\w+)="((?:[^"\\]|\\.)*)"/g;

/** Scrapes NVIDIA's DCGM exporter on each machine through the API server. Exporters that do not answer are skipped. */
export async function readGpuLoads(api: KubernetesApi, signal: AbortSignal): Promise<readonly GpuLoad[]> {
  const lists = await Promise.all(
    DCGM_EXPORTER_SELECTORS.map((labelSelector) =>
      api.list<PodJson>("/api/v1/pods", { labelSelector }, signal),
    ),
  );
  const answers = await Promise.allSettled(
    lists.flat().map(({ metadata }) => {
      const path = `/api/v1/namespaces/${metadata?.namespace}/pods/${metadata?.name}:${DCGM_EXPORTER_PORT}/proxy/metrics`;
      return text(api.stream(path, {}, AbortSignal.any([signal, AbortSignal.timeout(SCRAPE_TIMEOUT_MS)])));
    }),
  );
  return answers.flatMap((answer) => (answer.status === "fulfilled" ? parseGpuLoads(answer.value) : []));
}

/** Extracts the load of the leases' GPUs from an exporter's metrics, which give memory in MiB and `GPU_UTIL` in percent. */
export function parseGpuLoads(metrics: string): readonly GpuLoad[] {
  const loads = new Map<string, GpuLoad>();
  for (const [, name, labels = "", value] of metrics.matchAll(METRIC_LINE_PATTERN)) {
    const named = Object.fromEntries(
      [...labels.matchAll(METRIC_LABEL_PATTERN)].map(([, label, text]) => [label, text]),
    );
    const { namespace = "", pod = "" } = named;
    const gpu = [named.gpu, named.GPU_I_ID].filter(Boolean).join(".");
    const amount = Number(value);
    if (!namespace.startsWith(LEASE_NAMESPACE_PREFIX) || !Number.isFinite(amount)) continue;
    const key = `${namespace}/${pod}/${gpu}`;
    const load = name === "GPU_UTIL" ? amount / 100 : amount;
    const figure = name === "FB_USED" ? { memoryBytes: amount * 2 ** 20 } : { load };
    loads.set(key, { namespace, pod, gpu, ...loads.get(key), ...figure });
  }
  return [...loads.values()];
}
