/** Types the commands of the manual's pages and of SKILL.md, each as a new consumer of a light market with three providers. */

import { after, describe, it } from "node:test";
import { followGuide, otherPagesWithCommands } from "../end-to-end/guides.ts";
import { TestMarket } from "../kit/market.ts";
import { followSkill } from "./skill.ts";

const network = await TestMarket.open({
  mode: "light",
  providers: 3,
  images: ["busybox", "dekuper", "torch"],
});
after(() => network[Symbol.asyncDispose]());

describe("a reader", { concurrency: 2 }, () => {
  it("can have a coding agent do what SKILL.md says", async () =>
    followSkill((await network.consumer()).user));

  for (const page of otherPagesWithCommands())
    it(`can do what docs/${page} says`, async () => {
      const { user } = await network.consumer();
      await followGuide(page, user.project, user.env as Record<string, string>);
    });
});
