import type { Deployment, TaskSpec } from "../src/index.ts";

export const deployment: Deployment = {
  chainId: 31337,
  nodeRegistry: "0x5FbDB2315678afecb367f032d93F642f64180aa3",
  taskRegistry: "0xe7f1725E7734CE288F8367e1Bb143E90bb3F0512",
  paymentEscrow: "0x9fE46736679d2D9a65F0992F2272dE9f3c7fa6e0",
  token: "0xCf7Ed3AccA5a467e9e704C703E8D87F634fB0Fc9",
  deploymentBlock: 1,
  deploymentBlockHash: `0x${"ab".repeat(32)}`,
};

export const spec: TaskSpec = {
  version: 1,
  salt: `0x${"11".repeat(32)}`,
  name: "sum",
  image: `registry.example.org/torch@sha256:${"ab".repeat(32)}`,
  command: ["python3", "/input/train.py"],
  env: { A: "1" },
  resources: {
    gpus: 1,
    gpuModel: "",
    vCpus: 2,
    memoryMiB: 512,
    storageMiB: 1024,
    shmMiB: 0,
    isolation: "container",
  },
  workers: 4,
  duration: 60,
  grace: 30,
  idle: 0,
  inputBytes: 500,
  output: { maxBytes: 1000 },
};

/** Returns bytes that repeat after 251, which divides no size of a part or a frame. */
export function patterned(size: number): Uint8Array {
  return new Uint8Array(
    Buffer.alloc(
      size,
      Uint8Array.from({ length: 251 }, (_, index) => index),
    ),
  );
}
