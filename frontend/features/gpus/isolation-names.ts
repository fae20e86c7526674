import type { Isolation } from "@dekuper/protocol";

/** Display names of the isolation classes. */
export const isolationNames: Readonly<Record<Isolation, string>> = {
  container: "Container",
  "user-namespace": "User namespace",
  sandbox: "Sandbox (gVisor, Kata)",
  tee: "Confidential hardware (TEE)",
};
