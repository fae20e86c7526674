/** What holds in every kind of local market on a workstation with a display card and two large ones. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { BUILDS, type TorchBuild } from "../../packages/kubernetes/src/cuda-torch/builds.ts";
import { TestMarket } from "../kit/market.ts";
import type { Env } from "../kit/program.ts";
import { HOLD } from "../kit/tasks.ts";
import { DEKUPER, User } from "../kit/user.ts";
import { RTX_4090, type StandInCard, T400, uuidOf } from "./driver/cards.ts";

/** No card's device file has its index in the name, and a desktop uses memory on the large ones. */
export const WORKSTATION: readonly StandInCard[] = [
  { ...T400, minor: 1 },
  { ...RTX_4090, minor: 5, usedMiB: 3_000 },
  { ...RTX_4090, minor: 0, usedMiB: 3_000 },
];

/** Runs a command as a user who has no capabilities, but can use this one's checkout and cache. */
export const WITHOUT_ROOT = ["unshare", "--user", "--map-user=1000", "--map-group=1000"] as const;

/** Prints the UUIDs of the cards that the machine's real `nvidia-smi` finds. */
export const LIST_CARDS = "/usr/bin/nvidia-smi -L";

export const cardsIn = (log: string): string[] => [0, 1, 2].map(uuidOf).filter((uuid) => log.includes(uuid));

export interface Up {
  readonly isRoot?: boolean;
  readonly env?: Env;
  readonly providers?: number;
  /** Those that tasks may reach even at a private address, as behind a mirror. */
  readonly hosts?: readonly string[];
}

/** Types `dekuper up`. Disposing the market types `dekuper down`. */
export async function up({
  isRoot,
  env,
  providers = 2,
  hosts = [],
}: Up = {}): Promise<TestMarket & { said: string }> {
  const user = new User({ env });
  const command = [
    ...(isRoot ? [] : WITHOUT_ROOT),
    process.execPath,
    DEKUPER,
    "up",
    "--providers",
    `${providers}`,
    ...hosts.flatMap((host) => ["--private-host", host]),
  ];
  const said = await user.program("env", command).said();
  const market = await TestMarket.join(user.stateDir);
  market.use({ [Symbol.asyncDispose]: async () => void (await user.run("down")) });
  return Object.assign(market, { said });
}

export const NEWEST: TorchBuild = BUILDS[0] ?? assert.fail();

export const TORCH_TASK = { template: "pytorch", resources: { memory: "2Gi", storage: "1Gi" } };

const DESCRIBE_TORCH = `
import importlib.metadata, torch, torchvision
torch.distributed.init_process_group("gloo")
torch.nn.Linear(2, 2)(torch.ones(2)).sum().backward()
assert torchvision.ops.nms(torch.ones(1, 4), torch.ones(1), 0.5).tolist() == [0]
print("CUDA", torch.version.cuda, torch._C._cuda_getArchFlags())
print("metadata", *{one.version for one in importlib.metadata.distributions(name="torch")})
`;

type OwnMarket = Awaited<ReturnType<typeof up>>;

/** `listCards` is a command that prints the UUIDs of a pod's real cards. A second provider, if there is one, simulates its GPUs. */
export async function testOwnCards(market: OwnMarket, listCards: string): Promise<void> {
  const { user } = market;
  const script = `${listCards} || true; echo listed`;
  const hasSimulated = market.record.providers.length > 1;

  await it("offers the large cards, and names the one that it leaves out", () => {
    assert.match(market.said, /not offering GPU 0 \(NVIDIA T400\)/);
    assert.match(market.said, /provider1: \w+ ready with 2x NVIDIA-GeForce-RTX-4090 (?!\(sim)/);
    if (hasSimulated)
      assert.match(market.said, /provider2: \w+ ready with 8x NVIDIA-H100-80GB-HBM3 \(simulated\)/);
  });

  await it("gives two tasks a large card each right after the start, and a third no simulated one", async () => {
    const start = () => market.start({ script: `${script}; ${HOLD}`, resources: { gpu: 1 } });
    const runs = [await start(), await start()];
    for (const run of runs) await market.untilLogged(run, "listed");
    if (hasSimulated) {
      const third = user.start("run", user.task("third", "echo ran"), "--gpu", "1", "--yes");
      assert.match(await third.said(1), /provider2 needs real GPUs/);
    }
    for (const run of runs) await market.release(run);
    const seen = await Promise.all(runs.map(async (run) => cardsIn((await market.result(run)).log)));
    assert.deepEqual(seen.sort(), [[uuidOf(1)], [uuidOf(2)]]);
  });

  await it("shows no real card to a task without GPUs, or with simulated ones", async () => {
    for (const task of [
      { at: [market.provider(0)] },
      ...(hasSimulated ? [{ resources: { gpu: "H100" } }] : []),
    ]) {
      const { log } = await market.result(await market.start({ script, ...task }));
      assert.match(log, /listed/);
      assert.deepEqual(cardsIn(log), []);
    }
  });
}

/** The torch image's CUDA variant, which Kubernetes and a light market each make in their own way. */
export async function testCudaImage(market: OwnMarket): Promise<void> {
  const { user } = market;

  await it("runs a GPU task on a CUDA torch, which pip and uv accept as installed", async () => {
    user.write({ "describe.py": DESCRIBE_TORCH });
    const install = `install --no-index --break-system-packages torch==${NEWEST.torch} torchvision==${NEWEST.torchvision}`;
    const command = `torchrun --standalone describe.py && touch /output/done && python3 -m pip ${install} && uv pip ${install} --system`;
    const log = await user.run(
      "run",
      user.task("cuda", command, { ...TORCH_TASK, gpu: 1, inputs: ["describe.py"] }),
      "--wait",
      "--to",
      "cuda",
    );
    assert.match(log, new RegExp(`CUDA ${NEWEST.cuda} sm_75 .*sm_86 .*sm_120`));
    assert.match(log, new RegExp(`metadata ${NEWEST.torch}$`, "m"));
    await user.run("verify", "cuda");
  });

  await it("keeps the CPU's torch for other tasks, and their receipts name another image", async () => {
    const task = user.task("cpu", `python3 -c 'import torch; print("CUDA", torch.version.cuda)'`, TORCH_TASK);
    assert.match(await user.run("run", task, "--to", "cpu"), /CUDA None/);
    const imageOf = (folder: string): string =>
      /"image": *"0x(\w{64})"/.exec(user.read(`${folder}/receipt.json`))?.[1] ?? assert.fail();
    assert.ok(market.record.network.images.torch?.endsWith(imageOf("cpu")));
    assert.notEqual(imageOf("cuda"), imageOf("cpu"));
  });
}
