/** The command, the daemon and the agent together. */
import type { Suite } from "../lib/suite.ts";
import { eachFile } from "../lib/test-files.ts";
import { isolatedLightPods, lightPods, realPods } from "./needs.ts";

const within =
  (folder: string) =>
  (...paths: string[]): string[] =>
    paths.map((path) => `${folder}/${path}`);
const [agent, command, daemon, sdk] = [
  within("agent/internal"),
  within("cli/src"),
  within("oracle/src"),
  within("packages/client/src"),
];

const HANGS = [...agent("hang", "pystack"), ...daemon("leases/hang")];
const SAVES = [
  ...agent("sealed", "commit"),
  ...daemon("leases/snapshots.ts", "leases/freezing.ts", "leases/save-time.ts"),
];
const withLightTorch = [...isolatedLightPods, "light-torch"] as const;

export const integrationSuites: readonly Suite[] = eachFile(
  { group: "integration", files: ["test/integration/*.test.ts"], needs: isolatedLightPods },
  {
    failures: { tier: "ci", needs: realPods },
    "light-market": { tier: "ci", needs: lightPods },
    torch: { tier: "ci", needs: realPods },

    after: { subject: [...sdk("run/after"), ...agent("setupinputs")] },
    checkpoints: {
      needs: realPods,
      subject: [...SAVES, "packages/python/dekuper/snapshots.py"],
    },
    conditions: {
      needs: lightPods,
      subject: [...sdk("run/health"), ...command("commands/runs/supervisor-log.ts")],
    },
    deleting: {
      subject: [
        ...sdk("run/deletion"),
        ...daemon("leases/deletion.ts", "leases/eraser.ts"),
        ...command("commands/runs/delete.ts"),
      ],
    },
    "hang-reports": { needs: withLightTorch, subject: [...HANGS, ...command("commands/runs/stacks.ts")] },
    healthy: {
      needs: ["root", "go", "gcc", "light-torch", "program:ip"],
      subject: [...agent("hang", "pystack"), "agent/cmd/agent/healthy_test.go"],
    },
    jobs: { subject: [...sdk("run/machines"), ...daemon("leases/machine-holds.ts"), ...agent("cleanup")] },
    large: { needs: withLightTorch, subject: ["packages/python/dekuper/torch"] },
    "long-runs": {
      needs: [...isolatedLightPods, "root", "program:ip", "program:nft"],
      subject: [
        ...sdk("lease/watch", "node/bucket", "data/bucket-checkpoints.ts"),
        ...daemon("leases/bucket"),
      ],
    },
    losses: { subject: sdk("lease/resume", "lease/watch", "run/managed/lost.ts", "data/output-copy.ts") },
    moves: {
      needs: [...isolatedLightPods, "program:script"],
      subject: [...sdk("lease/move"), ...daemon("leases/plan"), ...command("commands/runs/move.ts")],
    },
    "next-run": {
      subject: [
        ...sdk("lease/order/rerun.ts"),
        ...daemon("leases/reruns.ts"),
        ...agent("setupinputs"),
        ...command("standby", "program/standby.ts"),
        "cli/bin/launcher",
      ],
    },
    "owner-first": {
      needs: realPods,
      subject: daemon("offers/gpu-holds.ts", "cluster/objects", "cluster/workers"),
    },
    pace: { needs: lightPods, subject: daemon("leases/progress") },
    partitions: { needs: realPods, subject: [...daemon("peers/mesh"), ...agent("net/door", "net/mesh")] },
    "previous-save": {
      subject: [...SAVES, ...sdk("run/failed-resume.ts"), ...command("commands/runs/failed-resume.ts")],
    },
    proxy: {
      needs: realPods,
      subject: [
        ...within("packages/protocol/src")("base/proxy-choice.ts", "node/proxy.ts", "node/tunnel.ts"),
        ...sdk("node/proxied-transports.ts", "task/hiring-task.ts"),
        ...agent("net/gateway"),
      ],
    },
    "real-pods": {
      needs: [...realPods, "program:script"],
      subject: [
        ...HANGS,
        ...agent("slurm", "incidents", "userland/torchcheck"),
        ...command("task/typed-task.ts", "task/slurm-script.ts", "commands/runs/new-shell.ts"),
        "packages/project/src/slurm",
        "packages/kubernetes/src/images/torch",
        "examples/train-ddp",
        "examples/tiny-lm",
      ],
    },
    receipts: {
      needs: lightPods,
      subject: [...sdk("data/receipt"), ...daemon("leases/result"), ...command("commands/runs/verify.ts")],
    },
    retire: { subject: command("commands/node/retire.ts") },
    secrets: { subject: sdk("run/consent", "run/secrets.ts", "task/env") },
    sharing: { needs: withLightTorch, subject: [...agent("exchange"), ...sdk("lease/move")] },
    "some-files": {
      subject: [
        ...sdk("data/selected-files.ts"),
        ...command("commands/runs/fetch-paths.ts", "commands/runs/curves-csv.ts"),
      ],
    },
    stranger: {
      needs: [...isolatedLightPods, "root", "python-venv"],
      subject: sdk("transport/trust-gate.ts", "run/health/current-trust.ts", "lease/order"),
    },
    volumes: { subject: [...sdk("data/volumes"), ...daemon("storage/volumes", "leases/lease-volumes.ts")] },
  },
);
