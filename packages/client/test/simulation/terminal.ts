import { spendingKeyOf } from "../../src/model/keys.ts";
import { Dekuper } from "../../src/run/dekuper.ts";
import { EXPECTED } from "./invariants.ts";
import { linksOf } from "./links.ts";
import type { Machine } from "./machine.ts";
import { type Connection, marketOf } from "./market.ts";
import { Program } from "./program.ts";
import type { Provider } from "./provider.ts";
import type { Trust } from "./trust.ts";
import type { World } from "./world.ts";

export const KEY = spendingKeyOf(new Uint8Array(32).fill(1));

interface Surroundings extends Pick<Connection, "chain">, Partial<Pick<Connection, "onOrderSent">> {
  readonly world: World;
  readonly machine: Machine;
  readonly providers: readonly Provider[];
  readonly trust: Trust;
}

/** Starts the processes of a user who has one key, and plenty of money. */
export class Terminal {
  readonly programs = new Set<Program>();
  readonly #around: Surroundings;
  #pid = 0;

  constructor(around: Surroundings) {
    this.#around = around;
    around.chain.deposits.set(KEY.account.address, 1_000_000_000n);
  }

  killAll(): void {
    this.#around.world.note("all processes are killed");
    for (const program of [...this.programs]) program.end();
  }

  /** Resolves when the process has exited, and never if it crashes. */
  async spawn(words: string, work: (dekuper: Dekuper, program: Program) => Promise<unknown>): Promise<void> {
    const { world, chain, machine, providers, trust, onOrderSent = () => undefined } = this.#around;
    const program = new Program(
      world,
      ++this.#pid,
      world.isUnlucky(0.3) ? world.random.between(1, 60) : undefined,
    );
    const { address } = KEY.account;
    const nodes = providers.map(({ listing }) => listing);
    const market = marketOf({ program, chain, nodes, onOrderSent }, address);
    const links = linksOf(program, providers, address, trust.clientOf(program, machine));
    const dekuper = new Dekuper(machine.hostOf(program), [{ key: KEY, market, links }]);
    this.programs.add(program);
    program.atEnd(() => this.programs.delete(program));
    program.note(words);
    await work(dekuper, program).catch(({ code = "", message, stack }: Error & { code?: string }) => {
      program.note(`fails: ${message}`);
      if (!EXPECTED.test(code)) world.fail("no error is a surprise", `${code} ${stack ?? message}`);
    });
    await dekuper.close();
    program.end();
    await world.clock.delay(1_000);
  }
}
