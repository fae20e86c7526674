import { parseImage, type RegistryLogin } from "@dekuper/protocol";
import type { V1ObjectMeta, V1PodSpec, V1Secret } from "@kubernetes/client-node";
import type { Address } from "viem";
import type { LeasePodsRequest } from "../driver.ts";
import { leaseLabels, names, namespaceOf } from "./names.ts";

/** The name of Docker Hub in pull secrets. */
const DOCKER_HUB = "https://index.docker.io/v1/";

export interface AgentImage {
  /** The image of the pod agent, by digest. */
  readonly agentImage: string;
  /** The path of a Docker `config.json` with credentials for the agent's image. Unset if the image is public. */
  readonly pullSecretFile?: string | undefined;
}

type Secret = V1Secret & { readonly apiVersion: string; readonly kind: string };

/** The secret with which kubelets pull a lease's private image. It is deleted with the lease's namespace. */
export function renderTaskPullSecret(node: Address, order: LeasePodsRequest, login: RegistryLogin): Secret {
  const { host } = parseImage(order.envelope.image);
  const metadata = { name: names.login, namespace: namespaceOf(order), labels: leaseLabels(node, order) };
  return pullSecret(metadata, host === "docker.io" ? DOCKER_HUB : host, login);
}

/** Renders the provider's pull secret for the agent's image. It is scoped to that repository, not the whole registry. */
export function renderAgentPullSecret(namespace: string, agentImage: string, login: RegistryLogin): Secret {
  return pullSecret({ name: names.agentLogin, namespace }, repositoryOf(agentImage), login);
}

/**
 * Returns the pull secrets of a pod that runs the agent and, optionally, a task's image. The kubelet matches credentials
 * by prefix, so the secret for `…/agent` would also unlock `…/agent-secret`. A task with such an image does not get that
 * secret.
 */
export function pullSecretsOf(
  { agentImage, pullSecretFile }: AgentImage,
  { image, isPrivate }: Pick<LeasePodsRequest["envelope"], "image" | "isPrivate"> = { image: agentImage },
): Pick<V1PodSpec, "imagePullSecrets"> {
  const opensOther = image !== agentImage && repositoryOf(image).startsWith(repositoryOf(agentImage));
  const wanted = [
    ...(isPrivate ? [names.login] : []),
    ...(pullSecretFile === undefined || opensOther ? [] : [names.agentLogin]),
  ];
  return wanted.length === 0 ? {} : { imagePullSecrets: wanted.map((name) => ({ name })) };
}

/** Returns an image's `host/name` without tag or digest, with the host normalised as the kubelet does. */
export function repositoryOf(image: string): string {
  return image.replace(/(:[^/@]*)?@.*$/, "").replace(/^index\.(?=docker\.io\/)/, "");
}

function pullSecret(metadata: V1ObjectMeta, scope: string, { username, password }: RegistryLogin): Secret {
  const auths = { [scope]: { username, password } };
  return {
    apiVersion: "v1",
    kind: "Secret",
    metadata,
    type: "kubernetes.io/dockerconfigjson",
    data: { ".dockerconfigjson": Buffer.from(JSON.stringify({ auths })).toString("base64") },
  };
}
