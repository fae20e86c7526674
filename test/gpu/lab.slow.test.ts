/** A lab's workstation takes its torch image from the lab's registry, and its members know of no local market. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { enterNewNetwork } from "../kit/own-network.ts";
import { Lan } from "../lab/lan.ts";
import { downloadForLab } from "./downloads.ts";
import { RTX_4090 } from "./driver/cards.ts";
import { useStandInDriver } from "./driver/stand-in.ts";
import { cardsIn, LIST_CARDS } from "./own-cards.ts";

/** Only NVIDIA's hook puts the driver into the loader's cache. */
const SCRIPT = `
import os, torch
os.system("${LIST_CARDS}; /sbin/ldconfig -p | grep libcuda.so")
print("torch has CUDA", torch.version.cuda)
`;

await enterNewNetwork(async () => {
  await useStandInDriver({ hasToolkit: true });
  await downloadForLab(RTX_4090);
});

it("a lab's first GPU task waits for a CUDA torch, and gets its card from the CDI file of NVIDIA's toolkit", async () => {
  await using lan = new Lan();
  const [workstation, laptop] = [await lan.machine("gpu1"), await lan.machine("laptop")];
  const founded = await workstation.json("--yes market create lab --host gpu1.example.org --no-app");
  await workstation.run(`dekuper --yes node join ${founded.invitation}`);
  const { invitation } = await workstation.json("market invite --name student --credits 100");
  await laptop.run(`dekuper --yes market join ${invitation}`);

  writeFileSync(join(laptop.home, "project/train.py"), SCRIPT);
  const log = await laptop.run("dekuper --yes run --gpu 1 --wait -- python train.py");
  assert.equal(cardsIn(log).length, 1, log);
  assert.match(log, /RTX 4090.*libcuda\.so\.1.*torch has CUDA 13\.\d/s);
});
