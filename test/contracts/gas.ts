import { DOLLAR, ethers, HOUR, loadFixture } from "./chain.ts";
import { busyMarket } from "./market.ts";

export interface LifeGas {
  readonly steps: {
    readonly createTask: number;
    readonly claim: number;
    readonly complete: number;
    readonly stop: number;
  };
  /** The total for a lease with one claim: `createTask`, `claim` and `complete`. */
  readonly life: number;
  /** What a lease costs more, once, if its claims name checkpoints. */
  readonly checkpoint: number;
}

/**
 * Measures the gas of each call in the life of a lease: the second one of its node, its owner and its consumer. The first
 * costs about 70,000 more, because it writes to fresh storage.
 */
export async function measureLife(): Promise<LifeGas> {
  const market = await loadFixture(busyMarket);
  const used = async (sent: Promise<{ wait(): Promise<{ gasUsed: bigint } | null> }>) =>
    Number((await (await sent).wait())?.gasUsed);
  const live = async () => {
    const run = await market.hire({ ratePerHour: 16n * DOLLAR });
    const createTask = Number(run.gasUsed);
    const claim = await used(run.claim({ at: HOUR / 2 }));
    const complete = await used(run.complete({ at: HOUR }));
    return { createTask, claim, complete };
  };
  await live();
  const steps = await live();
  const stop = await used((await market.hire({ ratePerHour: 16n * DOLLAR })).stop({ at: HOUR / 2 }));
  const saving = await market.hire({ ratePerHour: 16n * DOLLAR });
  const checkpoint =
    (await used(saving.claim({ at: HOUR / 2, checkpoint: ethers.id("saved") }))) - steps.claim;
  return { steps: { ...steps, stop }, life: steps.createTask + steps.claim + steps.complete, checkpoint };
}
