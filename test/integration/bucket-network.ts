import { execFileSync } from "node:child_process";
import { enterNewNetwork } from "../kit/own-network.ts";

/** Providers reach only public addresses. In the test's network namespace, this one is on loopback. */
export const BUCKET_ADDRESS = "93.184.215.15";

/** Starts this program again in a network namespace that has `BUCKET_ADDRESS`. `install` runs before, with the real Internet. */
export async function enterBucketNetwork(install: () => Promise<unknown>): Promise<void> {
  await enterNewNetwork(install);
  execFileSync("ip", ["-batch", "-"], { input: `link set lo up\naddress add ${BUCKET_ADDRESS}/32 dev lo\n` });
}
