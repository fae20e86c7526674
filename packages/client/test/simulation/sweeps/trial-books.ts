import type { Outcome } from "@dekuper/protocol";
import type { RunOptions } from "../../../src/run/submission.ts";
import type { Pod, PodObserver } from "../pod.ts";
import type { World } from "../world.ts";

interface Book {
  /** How many launches the plans have shown and priced, less those that have happened. */
  allowed: number;
  /** True from a success until the user asks for another. */
  hasSucceeded: boolean;
  /** The step that a resumed trial must start from, at least. */
  owedStep: number;
  last?: Pod;
}

/** Counts what providers run for each trial. A trial's key is its code's version and its values, as the pod sees them. */
export class TrialBooks implements PodObserver {
  readonly #world: World;
  readonly #books = new Map<string, Book>();
  readonly #results = new Set<string>();
  readonly #valuesByName = new Map<string, string>();

  constructor(world: World) {
    this.#world = world;
  }

  /** A result outlasts a rerun that crashed before it had recorded the trial. */
  hasResult(key: string): boolean {
    return this.#results.has(key);
  }

  /** Notes that the user has confirmed a plan which launches this trial. */
  allow(key: string, { rerun, resume }: RunOptions): void {
    const book = this.#bookOf(key);
    book.allowed++;
    book.owedStep = (resume && !book.hasSucceeded && book.last?.round?.saved?.step) || 0;
    if (rerun) Object.assign(book, { hasSucceeded: false, last: undefined });
  }

  onStarted(pod: Pod): void {
    const world = this.#world;
    const { name = "", env: { VERSION, STEPS, API_KEY } = {} } = pod.round?.spec ?? {};
    const [book, values, step] = [
      this.#bookOf([VERSION, STEPS, API_KEY].join()),
      `${STEPS} ${API_KEY}`,
      pod.round?.step ?? 0,
    ];
    if (book.hasSucceeded) world.fail("nothing is paid twice", `${name} has succeeded before.`);
    if (book.last?.isWorking) world.fail("nothing is paid twice", `${name} is running already.`);
    if (--book.allowed < 0) world.fail("nothing is paid beyond the limits shown", `No plan has ${name}.`);
    if (step < book.owedStep)
      world.fail("the newest saved work is found", `${name} had saved step ${book.owedStep}.`);
    if (step > 0) world.reached.add("resumed trial");
    if ((this.#valuesByName.get(name) ?? values) !== values)
      world.fail("a sweep has each trial once", `${name} had other values before.`);
    this.#valuesByName.set(name, values);
    book.last = pod;
    this.#results.delete([VERSION, STEPS, API_KEY].join());
  }

  onSaved(): void {
    // The pod itself knows its last save.
  }

  onEnded(pod: Pod, outcome: Outcome): void {
    const { VERSION, STEPS, API_KEY } = pod.round?.spec.env ?? {};
    if (outcome !== "Success") return;
    const key = [VERSION, STEPS, API_KEY].join();
    this.#bookOf(key).hasSucceeded = true;
    this.#results.add(key);
  }

  #bookOf(key: string): Book {
    const book = this.#books.get(key) ?? { allowed: 0, hasSucceeded: false, owedStep: 0 };
    this.#books.set(key, book);
    return book;
  }
}
