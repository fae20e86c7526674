import { KubernetesError } from "../errors.ts";
import type { Distribution } from "../settings.ts";

/**
 * What a cluster must run if anybody but its owner can order there. The packaged programs no longer get security fixes, and
 * they unpack and start other people's images as root.
 */
export const SUPPORTED_DISTRIBUTION: Distribution = "source";

export interface DistributionOptions {
  /** Default: `DEKUPER_KUBERNETES`, else `conda` on x86-64, else `source`. */
  distribution?: Distribution | undefined;
  /** Whether to have the PodGroup API, by which pods start together or not at all. Implies `source`. Default: false. */
  gang?: boolean;
}

export interface DistributionFacts {
  env?: NodeJS.ProcessEnv | undefined;
  /** As `process.arch`. */
  arch?: string;
  /** The cluster that is to continue with its data, and the distribution that wrote them. */
  existing?: { stateDir: string; distribution: Distribution } | undefined;
}

/**
 * Chooses the distribution. An existing cluster keeps its own, because neither Kubernetes nor etcd can go back or skip
 * versions. Throws `SETTING_INVALID`.
 */
export function chooseDistribution(
  { distribution, gang = false }: DistributionOptions,
  { env = process.env, arch = process.arch, existing }: DistributionFacts = {},
): Distribution {
  if (gang && distribution === "conda")
    throw invalid("the Kubernetes of conda-forge has no PodGroup API", "choose the distribution `source`");
  const asked = gang ? "source" : readDistribution(distribution ?? env.DEKUPER_KUBERNETES);
  if (existing?.distribution === "conda" && asked === "source") {
    throw invalid(
      `the cluster in ${existing.stateDir} has the data of conda-forge's Kubernetes, which is too old for an upgrade`,
      "remove that cluster, or choose another state folder",
    );
  }
  if (existing) return existing.distribution;
  if (asked === "conda" && arch !== "x64")
    throw invalid(`the pinned conda packages are for x64, not ${arch}`, "set DEKUPER_KUBERNETES=source");
  return asked ?? (arch === "x64" ? "conda" : "source");
}

function readDistribution(text: string | undefined): Distribution | undefined {
  if (text === "conda" || text === "source") return text;
  if (!text) return undefined;
  throw invalid(`there is no Kubernetes "${text}"`, "set DEKUPER_KUBERNETES to conda or source, or unset it");
}

function invalid(problem: string, hint: string): KubernetesError {
  return new KubernetesError("SETTING_INVALID", problem, { hint });
}
