import type { EnvVariableDefinition, WorkerContext } from "./variable.ts";

/** Address of the agent's proxy to the Internet, in each worker's pod. */
const AGENT_PROXY_URL = "http://127.0.0.1:29398";

/** The address of a worker in a run with several providers. */
const meshAddressOf = (rank: number) => `127.1.${(rank + 1) >> 8}.${(rank + 1) & 255}`;

const lowerAndUpperCaseVariables = (
  name: string,
  text: string,
  value: (place: WorkerContext) => string,
): EnvVariableDefinition[] => [
  { name, text, value: (_, place) => value(place) },
  { name: name.toUpperCase(), text: "The same.", value: (_, place) => value(place) },
];

/** Variables that make programs use the proxy if the task has a `network`: curl, git, pip, conda, Python, Go, Rust and Node. */
export const proxyVariables: readonly EnvVariableDefinition[] = [
  ...lowerAndUpperCaseVariables(
    "https_proxy",
    "Address of the proxy to the Internet.",
    () => AGENT_PROXY_URL,
  ),
  ...lowerAndUpperCaseVariables("http_proxy", "The same without TLS.", () => AGENT_PROXY_URL),
  ...lowerAndUpperCaseVariables("no_proxy", "Programs connect to these directly.", ({ addresses }) => {
    const names = addresses.flatMap((_, rank) => [
      `worker-${rank}`,
      `worker-${rank}.pod`,
      meshAddressOf(rank),
    ]);
    // A missing worker has an empty address.
    return ["localhost", "127.0.0.1", "::1", "0.0.0.0", ...names, ...addresses.filter(Boolean)].join(",");
  }),
  { name: "NODE_USE_ENV_PROXY", text: "Makes Node.js use the proxy.", value: () => "1" },
];
