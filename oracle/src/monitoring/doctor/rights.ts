import { ApiError } from "../../cluster/api/api-errors.ts";
import type { KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import { type DoctorCheck, failed, passed } from "./report.ts";

/** A cluster-wide RBAC permission on one kind of object. */
export interface RbacPermission {
  readonly group: string;
  /** The resource's name, including any subresource, such as `pods/log`. */
  readonly resource: string;
  readonly verbs: readonly string[];
}

/** All permissions that the driver and the doctor need. `deploy/rbac.yaml` grants exactly these. */
export const requiredPermissions: readonly RbacPermission[] = [
  { group: "", resource: "namespaces", verbs: ["get", "list", "create", "patch", "delete"] },
  { group: "", resource: "nodes", verbs: ["list"] },
  { group: "", resource: "pods", verbs: ["list", "watch", "create", "patch", "delete", "deletecollection"] },
  { group: "", resource: "pods/exec", verbs: ["get", "create"] },
  { group: "", resource: "serviceaccounts", verbs: ["create", "patch"] },
  { group: "", resource: "secrets", verbs: ["create", "patch"] },
  { group: "batch", resource: "jobs", verbs: ["get", "list", "create", "patch", "delete"] },
  { group: "scheduling.k8s.io", resource: "podgroups", verbs: ["get", "create"] },
  { group: "networking.k8s.io", resource: "networkpolicies", verbs: ["create", "patch"] },
  { group: "coordination.k8s.io", resource: "leases", verbs: ["get", "list", "create", "update"] },
];

/** Asks the API server whether the current account has every required permission. */
export async function checkPermissions(api: KubernetesApi, signal: AbortSignal): Promise<DoctorCheck> {
  const asked = requiredPermissions.flatMap(({ group, resource, verbs }) =>
    verbs.map((verb) => ({ group, resource, verb })),
  );
  const answers = await Promise.all(asked.map((right) => hasPermission(api, right, signal)));
  const missing = asked
    .filter((_, index) => !answers[index])
    .map(({ resource, verb }) => `${verb} ${resource}`);
  return missing.length === 0
    ? passed("rights", `This account has all ${asked.length} rights that the oracle needs`)
    : failed(
        "rights",
        `This account may not ${missing.join(", ")}`,
        "Run `kubectl apply -f deploy/rbac.yaml` and use the account that it makes.",
      );
}

/** Uses a dry-run write to check that an admission policy keeps the current account out of other namespaces. */
export async function checkAccountConfined(api: KubernetesApi, signal: AbortSignal): Promise<DoctorCheck> {
  const metadata = { name: "dekuper-probe", namespace: "default" };
  try {
    await api.create({ apiVersion: "v1", kind: "ServiceAccount", metadata }, signal, true);
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 403) throw error;
    return passed("limits", "This account cannot write outside its own namespaces");
  }
  return failed(
    "limits",
    "This account can write in namespaces that are not its own",
    "Use the account of the Helm chart or of deploy/rbac.yaml, with its admission policy.",
  );
}

async function hasPermission(
  api: KubernetesApi,
  { group, resource: path, verb }: { group: string; resource: string; verb: string },
  signal: AbortSignal,
): Promise<boolean> {
  const [resource, subresource = ""] = path.split("/");
  const review = await api.create(
    {
      apiVersion: "authorization.k8s.io/v1",
      kind: "SelfSubjectAccessReview",
      spec: { resourceAttributes: { group, resource, subresource, verb } },
    },
    signal,
  );
  return (review as { status?: { allowed?: boolean } }).status?.allowed === true;
}
