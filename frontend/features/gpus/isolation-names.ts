import type { Isolation } from "@dekuper/protocol";

/** Names of the isolation classes for people. */
export const isolationNames: Readonly<Record<Isolation, string>> = {
  container: "Container",
  "user-namespace": "User namespace",
  sandbox: "Sandbox (gVisor, Kata)",
  tee: "Confidential hardware (TEE)",
};
