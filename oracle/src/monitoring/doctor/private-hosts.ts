import { reloadingKubeconfig } from "../../cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import { announcedIpsOf } from "../../cluster/api/own-address.ts";
import type { PrivateHost } from "../../cluster/driver.ts";
import { PrivateHostResolver } from "../../cluster/private-hosts.ts";
import type { OracleConfig } from "../../config/schema.ts";
import { type DoctorCheck, failed, passed, summarizeError } from "./report.ts";

const API_TIMEOUT_MS = 15_000;

/** Checks that the provider's private hosts, if any, resolve to allowed addresses. It does not connect to them. */
export async function checkPrivateHosts(config: OracleConfig): Promise<DoctorCheck[]> {
  const { internet, kubeconfig } = config;
  if (!internet.privateHosts?.length) return [];
  const api = new KubernetesApi(reloadingKubeconfig(kubeconfig), API_TIMEOUT_MS);
  const hosts = PrivateHostResolver.of(api, { ...internet, ownAddresses: announcedIpsOf(config) });
  const unproved = (error: unknown) =>
    failed(
      "private hosts",
      `Not proved: ${summarizeError(error)}`,
      "Correct the access to the cluster first.",
    );
  return [await hosts.read().then(judgePrivateHosts, unproved)];
}

export function judgePrivateHosts(hosts: readonly PrivateHost[]): DoctorCheck {
  const problems = hosts.flatMap(({ host, problem }) => (problem ? [`${host} ${problem}`] : []));
  if (problems.length > 0)
    return failed(
      "private hosts",
      problems.join("; "),
      "Correct the name in `internet.privateHosts`, or give the host an address outside the cluster.",
    );
  const open = hosts.map(({ host, port, addresses }) => `${host}:${port} at ${addresses.join(" and ")}`);
  return passed("private hosts", `Tasks may reach ${open.join(", ")}`);
}
