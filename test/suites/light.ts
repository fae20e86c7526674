/** Runs, roles, saves and upgrades, mostly on light markets. */
import type { Suite } from "../lib/suite.ts";
import { eachFile } from "../lib/test-files.ts";
import { isolatedLightPods, lightPods, ownHub, realPods } from "./needs.ts";

const lightTorch = [...isolatedLightPods, "light-torch"] as const;

const inClient = (...paths: string[]): string[] => paths.map((path) => `packages/client/src/${path}`);
const inLeases = (...paths: string[]): string[] => paths.map((path) => `oracle/src/leases/${path}`);
const inAgent = (...paths: string[]): string[] => paths.map((path) => `agent/internal/${path}`);
const commands = (...names: string[]): string[] => names.map((name) => `cli/src/commands/runs/${name}.ts`);

const SUPERVISOR = inClient("run/supervisor.ts", "run/steps");
const MANAGED = inClient("run/managed");
const ROLES = inClient("run/roles");
const GROUPS = inClient("run/groups", "run/line");
const QUEUE = "oracle/src/offers/queue";
const SNAPSHOTS = [
  ...inAgent("activity", "commit", "sealed", "task"),
  ...inLeases("snapshots.ts", "snapshot-copy.ts", "freezing.ts", "seal.ts", "actions.ts", "plan"),
];
const RESUMING = inClient("lease/resume", "data/restore.ts", "data/checkpoint.ts", "run/saved-work.ts");

export const lightSuites: readonly Suite[] = [
  eachFile(
    { group: "light", files: ["test/light/*.test.ts"], needs: lightPods },
    {
      "conformance-kubernetes": { tier: "ci", needs: realPods },
      "conformance-processes": { tier: "ci" },
      "conformance-namespaces": { needs: isolatedLightPods },
      endorsements: { subject: ["devnet/market/src/endorsement.ts", "devnet/market/src/provider.ts"] },
      "gated-inputs": { needs: ownHub, subject: [...inClient("task/sources"), ...inAgent("download")] },
      guides: {
        needs: lightTorch,
        subject: ["README.md", "docs/start", "examples/fine-tune", "devnet/light/src"],
      },
      "launch-cuts": {
        subject: [
          ...SUPERVISOR,
          ...inClient("lease/order", "chain/pending.ts", "run/extension.ts"),
          ...inLeases("key-waits.ts", "extensions.ts", "plan/lease.ts"),
        ],
      },
      libraries: {
        needs: [...lightTorch, "python-venv"],
        subject: ["docs/guides/optuna.md", "docs/guides/data.md", "packages/python/dekuper/runs.py"],
      },
      "list-views": {
        subject: [
          ...GROUPS,
          ...inClient("run/remote", "run/run-handle.ts"),
          ...commands("list", "stop", "sweep-show"),
        ],
      },
      manual: { needs: lightTorch, subject: ["SKILL.md", "docs/concepts", "docs/guides"] },
      next: {
        needs: lightTorch,
        subject: [...inClient("run/remedies"), ...commands("advice", "next-steps")],
      },
      queue: { subject: [QUEUE, ...inClient("run/queue-place.ts", "run/waiting.ts")] },
      recovery: {
        subject: [
          "devnet/market/src/up.ts",
          ...inLeases("log-capture.ts", "progress"),
          ...inClient("model/restart-cause.ts"),
        ],
      },
      "remote-inputs": {
        needs: [...ownHub, "python-venv"],
        subject: [...inClient("task/sources", "node/sources"), ...inAgent("download", "remote")],
      },
      repeat: {
        needs: isolatedLightPods,
        subject: [...inClient("run/provenance", "node/provenance"), ...commands("repeat", "compare")],
      },
      start: { tier: "ci", needs: [...lightPods, "light-torch", "chromium"] },
      sweeps: {
        subject: [
          ...GROUPS,
          ...inClient("run/read/early-failure.ts"),
          ...commands("sweep", "sweep-follow", "sweep-remedy", "sweep-show", "sweep-table"),
        ],
      },
      tools: { tier: "ci", needs: [] },
      "trust-changes": {
        needs: isolatedLightPods,
        subject: [...MANAGED, ...inClient("model/trust.ts", "transport/trust-gate.ts")],
      },
      volumes: {
        subject: [
          ...inClient("data/volumes", "run/volume-records.ts", "run/expiring-volumes.ts"),
          ...commands("volumes"),
        ],
      },
    },
  ),
  eachFile(
    {
      group: "roles",
      files: ["test/roles/*.test.ts"],
      needs: isolatedLightPods,
      subject: [...ROLES, ...commands("roles", "each-member")],
    },
    {
      changes: { subject: [...ROLES, ...inClient("lease/move"), "oracle/src/peers/mesh"] },
      managed: { subject: [...ROLES, ...MANAGED] },
      queue: { subject: [...ROLES, QUEUE] },
    },
  ),
  eachFile(
    { group: "releases", files: ["test/releases/*.slow.test.ts"], needs: [...realPods, "releases"] },
    {
      agents: { subject: inAgent("sealed") },
      // These install their one release themselves.
      allowances: { needs: [...isolatedLightPods, "git-history"], subject: inClient("account") },
      upgrade: { tier: "ci", needs: [...isolatedLightPods, "git-history"] },
    },
  ),
  eachFile(
    {
      group: "saves",
      files: ["test/saves/*.slow.test.ts"],
      needs: lightPods,
      subject: [...SNAPSHOTS, ...RESUMING],
    },
    {
      chaos: { subject: [...SNAPSHOTS, ...RESUMING, ...SUPERVISOR, ...inClient("lease/move")] },
      commits: {
        subject: [
          ...SNAPSHOTS,
          ...RESUMING,
          ...inClient("data/final-checkpoint.ts", "node/result-checkpoint.ts", "node/set-aside.ts"),
        ],
      },
      "copy-speed": {
        subject: [
          ...inClient("model/copy-cost.ts"),
          "oracle/src/monitoring/copy-speed-watch.ts",
          "oracle/src/monitoring/doctor/copy-speed.ts",
        ],
      },
      habits: { subject: [...SNAPSHOTS, ...inAgent("container", "slurm", "strict", "unsaved")] },
      optuna: { needs: [...lightPods, "python-venv"], subject: SNAPSHOTS },
      trial: { subject: SNAPSHOTS },
    },
  ),
  eachFile(
    {
      group: "managed",
      files: ["test/managed/*.test.ts"],
      needs: [...isolatedLightPods, "python"],
      subject: [...MANAGED, ...SUPERVISOR, ...commands("control")],
    },
    {
      bucket: {
        needs: [...lightPods, "root"],
        subject: [...MANAGED, ...inClient("data/presigned-bucket.ts"), ...inLeases("bucket")],
      },
      money: { needs: lightPods, subject: [...MANAGED, ...inClient("account")] },
    },
  ),
].flat();
