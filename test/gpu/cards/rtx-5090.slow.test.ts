import { it } from "node:test";
import { H100, RTX_5090, T4 } from "../driver/cards.ts";
import { useStandInDriver } from "../driver/stand-in.ts";
import { up } from "../own-cards.ts";
import { addRuntime } from "../runtime/build.ts";
import { asOn, INDEX_HOSTS, testPrograms } from "./on-card.ts";

await useStandInDriver({ cards: [RTX_5090, RTX_5090] });

it("an RTX 5090 in a light market, whichever compiler the machine has", async () => {
  await using market = await up({ providers: 1, hosts: INDEX_HOSTS });
  await addRuntime(market.user.project, RTX_5090);
  await testPrograms(market.user, {
    // Compiling for the CPU is slow, and the same on every card.
    only: /^(?!compile-cpu)/,
    variants: [
      // The oldest card of this torch has no bfloat16, no FlashAttention, and the least shared memory.
      asOn("t4", T4, /^(compile-cuda|llama-newest|(qwen3|qwen3-4bit|modernbert|resnet)\/tune)$/),
      // Hopper has kernels of its own, and takes its attention from cuDNN.
      asOn("h100", H100, /^(compile-cuda|llama-newest|trl|(qwen3|qwen3-4bit|modernbert)\/tune)$/),
    ],
  });
});
