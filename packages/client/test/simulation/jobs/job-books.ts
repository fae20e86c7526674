import type { Outcome } from "@dekuper/protocol";
import { getOrCreate } from "../../../src/base/cached.ts";
import type { Output, Pod, PodObserver } from "../pod.ts";
import type { World } from "../world.ts";

/** Counts what providers run for each job. Jobs are told apart by their names. */
export class JobBooks implements PodObserver {
  readonly #world: World;
  readonly #pods = new Map<string, Pod[]>();
  readonly #startedAt = new Map<Pod, number>();
  readonly #isDelivered: (name: string) => boolean;

  constructor(world: World, isDelivered: (name: string) => boolean) {
    [this.#world, this.#isDelivered] = [world, isDelivered];
  }

  /** Tells whether a result is that of one of the job's own commands. */
  hasWritten(name: string, { taskId, round }: Output): boolean {
    return this.#podsOf(name).some((pod) => pod.taskId === taskId && pod.job === round);
  }

  hasStarted(name: string): boolean {
    return this.#podsOf(name).length > 0;
  }

  onStarted(pod: Pod): void {
    const world = this.#world;
    const name = pod.round?.spec.name ?? "";
    const before = this.#podsOf(name);
    if (this.#isDelivered(name)) world.fail("nothing is paid twice", `The result of ${name} had arrived.`);
    for (const earlier of before) {
      // Nobody can know what a silent provider has done.
      const wasHeard = earlier.site.silentAt < (this.#startedAt.get(earlier) ?? 0) - 5;
      const isWhole = earlier.isWorking || earlier.round?.result?.statement.outcome === "Success";
      if (wasHeard && isWhole && earlier.stopped === undefined)
        world.fail("nothing is paid twice", `${name} ${earlier.isOver ? "has succeeded" : "is running"}.`);
      if (earlier.job > 1) world.reached.add(earlier.pause ? "job is moved" : "job is replaced");
    }
    if (pod.job > 2) world.reached.add("third job");
    if (pod.job > 1 && pod.lease?.extendedSeconds) world.reached.add("job extends its lease");
    before.push(pod);
    this.#startedAt.set(pod, world.now);
  }

  onSaved(): void {
    // Saved work is the subject of the main histories.
  }

  onEnded(pod: Pod, outcome: Outcome): void {
    if (pod.job > 1 && outcome === "Stopped") this.#world.reached.add("job is stopped");
  }

  #podsOf(name: string): Pod[] {
    return getOrCreate(this.#pods, name, () => []);
  }
}
