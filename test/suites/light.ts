/** Runs, roles, saves and upgrades, mostly on light markets. */
import type { Suite } from "../lib/suite.ts";
import { eachFile } from "../lib/test-files.ts";
import { isolatedLightPods, lightPods, ownHub, realPods } from "./needs.ts";

export const lightSuites: readonly Suite[] = [
  eachFile(
    { group: "light", files: ["test/light/*.test.ts"], needs: lightPods },
    {
      "conformance-kubernetes": { tier: "ci", needs: realPods },
      "conformance-processes": { tier: "ci" },
      "conformance-namespaces": { needs: isolatedLightPods },
      "gated-inputs": { needs: ownHub },
      "remote-inputs": { needs: [...ownHub, "python-venv"] },
      guides: { needs: [...isolatedLightPods, "light-torch"] },
      manual: { needs: [...isolatedLightPods, "light-torch"] },
      next: { needs: [...isolatedLightPods, "light-torch"] },
      optuna: { needs: [...isolatedLightPods, "light-torch", "python-venv"] },
      repeat: { needs: isolatedLightPods },
      skill: { needs: [...isolatedLightPods, "light-torch"] },
      streaming: { needs: [...isolatedLightPods, "light-torch"] },
      "trust-changes": { needs: isolatedLightPods },
      start: { tier: "ci", needs: [...lightPods, "light-torch", "chromium"] },
      tools: { tier: "ci", needs: [] },
    },
  ),
  eachFile({ group: "roles", files: ["test/roles/*.test.ts"], needs: isolatedLightPods }),
  eachFile(
    { group: "releases", files: ["test/releases/*.slow.test.ts"], needs: [...realPods, "releases"] },
    {
      // These install their one release themselves.
      allowances: { needs: [...isolatedLightPods, "git-history"] },
      upgrade: { tier: "ci", needs: [...isolatedLightPods, "git-history"] },
    },
  ),
  eachFile(
    { group: "saves", files: ["test/saves/*.slow.test.ts"], needs: lightPods },
    { optuna: { needs: [...lightPods, "python-venv"] } },
  ),
  eachFile(
    { group: "managed", files: ["test/managed/*.test.ts"], needs: [...realPods, "python"] },
    { lab: { needs: lightPods }, money: { needs: lightPods }, bucket: { needs: [...lightPods, "root"] } },
  ),
].flat();
