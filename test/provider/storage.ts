import { chmodSync, mkdirSync } from "node:fs";
import type { RunningCluster } from "@dekuper/kubernetes";
import { apply } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";

/** One volume on the first machine, as k3s' local-path provisioner would make it. */
export async function addStorage(cluster: RunningCluster, path: string): Promise<void> {
  mkdirSync(path);
  chmodSync(path, 0o777);
  const annotations = { "storageclass.kubernetes.io/is-default-class": "true" };
  const onServer = {
    matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [cluster.name] }],
  };
  await apply(
    cluster,
    {
      ...{
        apiVersion: "storage.k8s.io/v1",
        kind: "StorageClass",
        metadata: { name: "local-path", annotations },
      },
      ...{ provisioner: "kubernetes.io/no-provisioner", volumeBindingMode: "WaitForFirstConsumer" },
    },
    {
      ...{ apiVersion: "v1", kind: "PersistentVolume", metadata: { name: "local" } },
      spec: {
        ...{ storageClassName: "local-path", accessModes: ["ReadWriteOnce"], capacity: { storage: "2Ti" } },
        ...{ hostPath: { path }, nodeAffinity: { required: { nodeSelectorTerms: [onServer] } } },
      },
    },
  );
}
