import { cpSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { shellQuote } from "@dekuper/protocol";
import { enterNewNetwork } from "../../kit/own-network.ts";
import { Lan } from "../../lab/lan.ts";
import { downloadForLab, ensureWheelhouse } from "../downloads.ts";
import { RTX_4090 } from "../driver/cards.ts";
import { useStandInDriver } from "../driver/stand-in.ts";
import { REQUIREMENTS } from "../programs/list.ts";
import { addRuntime } from "../runtime/build.ts";
import { ONCE_PER_IMAGE, testPrograms } from "./on-card.ts";

await useStandInDriver({ cards: [RTX_4090, RTX_4090] });
const wheelhouses = {
  newest: await ensureWheelhouse(REQUIREMENTS.newest),
  older: await ensureWheelhouse(REQUIREMENTS.older),
};
await enterNewNetwork(() => downloadForLab(RTX_4090));

it("an RTX 4090 in a lab's workstation, without NVIDIA's toolkit or the Internet", async () => {
  await using lan = new Lan();
  const [workstation, laptop] = [await lan.machine("gpu1"), await lan.machine("laptop")];
  const founded = await workstation.json("--yes market create lab --host gpu1.example.org --no-app");
  await workstation.run(`dekuper --yes node join ${founded.invitation}`);
  const { invitation } = await workstation.json("market invite --name student --credits 100");
  await laptop.run(`dekuper --yes market join ${invitation}`);

  const project = join(laptop.home, "project");
  for (const [task, folder] of Object.entries(wheelhouses))
    cpSync(folder, join(project, "wheels", task), { recursive: true });
  const start = (...args: string[]) => laptop.start(`dekuper ${args.map(shellQuote).join(" ")} --wait`);
  await addRuntime(project, RTX_4090);
  await testPrograms({ project, start }, { wheels: "wheels", omit: ONCE_PER_IMAGE });
});
