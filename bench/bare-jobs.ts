import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { defaultCacheDir, ensureBinaries } from "@dekuper/kubernetes";

const NAMESPACE = "bare";

/** Runs kubectl in the namespace of bare Jobs. Returns its stdout. */
export type Kubectl = (args: readonly string[], input?: string) => Promise<string>;

/** Makes the namespace for bare Jobs. */
export async function openBareNamespace(kubeconfig: string): Promise<Kubectl> {
  const folder = await ensureBinaries({ cacheDir: defaultCacheDir() });
  const kubectl: Kubectl = async (args, input = "") => {
    const common = ["--kubeconfig", kubeconfig, "--namespace", NAMESPACE];
    const running = promisify(execFile)(`${folder}/kubectl`, [...common, ...args]);
    running.child.stdin?.end(input);
    return (await running).stdout;
  };
  await kubectl(["create", "namespace", NAMESPACE]);
  // `kubectl create job` cannot tolerate the taint of machines with GPUs.
  await kubectl(["taint", "nodes", "--all", "nvidia.com/gpu-"]);
  return kubectl;
}

/** Returns the cluster's version, such as `1.33.4`. */
export async function kubernetesVersion(kubectl: Kubectl): Promise<string> {
  const { gitVersion } = JSON.parse(await kubectl(["get", "--raw", "/version"])) as { gitVersion: string };
  return gitVersion.replace(/^v/, "");
}

/** What a bare Job runs. */
export interface BareJob {
  readonly image: string;
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Pods that run at once; each finds its number in JOB_COMPLETION_INDEX. Default: 1. */
  readonly workers?: number;
  /** Default: 64. */
  readonly memoryMiB?: number;
}

/** A Job with our security settings, and an empty /tmp. */
export function jobOf(name: string, { image, command, env = {}, workers = 1, memoryMiB = 64 }: BareJob) {
  const memory = `${memoryMiB}Mi`;
  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { name, namespace: NAMESPACE },
    spec: {
      backoffLimit: 0,
      completionMode: "Indexed",
      completions: workers,
      parallelism: workers,
      template: {
        spec: {
          restartPolicy: "Never",
          automountServiceAccountToken: false,
          enableServiceLinks: false,
          hostUsers: false,
          securityContext: {
            runAsNonRoot: true,
            runAsUser: 1000,
            runAsGroup: 1000,
            fsGroup: 1000,
            seccompProfile: { type: "RuntimeDefault" },
          },
          containers: [
            {
              name: "main",
              image,
              command,
              env: Object.entries(env).map(([key, value]) => ({ name: key, value })),
              securityContext: {
                allowPrivilegeEscalation: false,
                capabilities: { drop: ["ALL"] },
                readOnlyRootFilesystem: true,
              },
              resources: { requests: { cpu: "50m", memory }, limits: { cpu: "1", memory } },
              volumeMounts: [{ name: "tmp", mountPath: "/tmp" }],
            },
          ],
          volumes: [{ name: "tmp", emptyDir: {} }],
        },
      },
    },
  };
}
