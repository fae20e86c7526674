/**
 * Preloaded into a test, this moves it into a network namespace of its own, if the user may make one. Chromium aborts its
 * requests whenever an address of the machine changes, and the clusters of other suites add and remove links.
 */
import { spawnSync } from "node:child_process";

/** Without an address beside loopback, Chromium is offline. IPv6 would add its addresses only after a moment. */
const SET_UP = `set -e
ip link set lo up
ip link add steady type veth peer name steady-peer
for link in steady steady-peer; do ip link set $link addrgenmode none; ip link set $link up; done
ip address add 192.0.2.1/24 dev steady`;

const inNewNetwork = (...command: string[]) => [
  "--net",
  "sh",
  "-c",
  `${SET_UP}\nexec "$@"`,
  "sh",
  ...command,
];

if (process.env.IN_STEADY_NETWORK === undefined && spawnSync("unshare", inNewNetwork("true")).status === 0) {
  const command = inNewNetwork(process.execPath, ...process.execArgv, ...process.argv.slice(1));
  process.execve?.("/usr/bin/env", ["env", "unshare", ...command], {
    ...process.env,
    IN_STEADY_NETWORK: "1",
  });
}
