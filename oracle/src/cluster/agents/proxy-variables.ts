import { groupHostnamesOf } from "./group-variables.ts";
import { type EnvVariableDefinition, workerNameOf } from "./variable.ts";

/** Address of the agent's proxy to the Internet, in each worker's pod. */
const AGENT_PROXY_URL = "http://127.0.0.1:29398";

/** The address of a worker in a run with several providers. */
const meshAddressOf = (rank: number) => `127.1.${(rank + 1) >> 8}.${(rank + 1) & 255}`;

const lowerAndUpperCaseVariables = (
  name: string,
  text: string,
  value: EnvVariableDefinition["value"],
): EnvVariableDefinition[] => [
  { name, text, value },
  { name: name.toUpperCase(), text: "The same.", value },
];

/** Variables that make programs use the proxy if the task has a `network`: curl, git, pip, conda, Python, Go, Rust and Node. */
export const proxyVariables: readonly EnvVariableDefinition[] = [
  ...lowerAndUpperCaseVariables(
    "https_proxy",
    "Address of the proxy to the Internet.",
    () => AGENT_PROXY_URL,
  ),
  ...lowerAndUpperCaseVariables("http_proxy", "The same without TLS.", () => AGENT_PROXY_URL),
  ...lowerAndUpperCaseVariables("no_proxy", "Programs connect to these directly.", ({ group }, place) => {
    const { addresses } = place;
    const own = addresses.map((_, rank) => workerNameOf(place, rank));
    const names = group
      ? [...own, ...groupHostnamesOf(group).flatMap((name, rank) => [name, meshAddressOf(rank)])]
      : own.flatMap((name, rank) => [name, `${name}.pod`, meshAddressOf(rank)]);
    // A missing worker has an empty address.
    return ["localhost", "127.0.0.1", "::1", "0.0.0.0", ...names, ...addresses.filter(Boolean)].join(",");
  }),
  { name: "NODE_USE_ENV_PROXY", text: "Makes Node.js use the proxy.", value: () => "1" },
];
