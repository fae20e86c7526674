/** The project of the tests of managed runs. */

import { hash } from "node:crypto";
import type { Address, Hex } from "viem";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { TestMarket } from "../kit/market.ts";
import { HOLD, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

/** Each step's weights follow from the last ones. With HOLD, a run that began at zero rests half-way until a file tells it to go on. */
const TRAIN = `
step=0; weights=$SEED$(cat data/start)
[ -e $CHECKPOINT_DIR/last ] && read step weights < $CHECKPOINT_DIR/last && HOLD=
echo "begins at step $step"
while [ $step -lt 20 ]; do
  step=$((step + 1)); weights=$(echo $weights $step | sha256sum | cut -c1-64)
  echo $step $weights > \${TMPDIR:-/tmp}/next && mv \${TMPDIR:-/tmp}/next $CHECKPOINT_DIR/last
  echo "step $step"
  if [ $step = 10 ] && [ -n "$HOLD" ]; then ${HOLD}; fi
done
echo $weights > $DEKUPER_OUTPUT_DIR/weights
`;

/** A managed run, as `show` and `list` print it. */
export interface Shown {
  readonly follower: number | null;
  readonly name: string;
  readonly phase: string;
  readonly cost: string;
  readonly extendedSeconds: number;
  readonly supervisor: number | null;
  readonly end: { readonly kind: string } | null;
  readonly leases: readonly { readonly node: Address; readonly taskId: Hex; readonly index: number }[];
  readonly controller: {
    readonly taskId: Hex;
    readonly node: Address;
    readonly isGone: boolean;
    readonly cost: string;
  };
}

/** The weights that the script ends with if nothing disturbs it. */
export const UNDISTURBED = `${Array.from({ length: 20 }).reduce((weights, _, at) => hash("sha256", `${weights} ${at + 1}\n`), "seed")}\n`;
/** What a controller logs once it could replace the run's provider. */
export const COPIED = /has a copy of the checkpoint/;

export const managedBy = ({ operator }: LocalProvider): string[] => [
  "--managed",
  "--controller",
  operator.address,
];

/** Makes a consumer whose project has the script, and a task file at `path`. */
export async function aTraining(network: TestMarket, name: string, fields: TaskFields = {}) {
  const consumer = await network.consumer();
  const { user } = consumer;
  const { market, key } = consumer.session;
  const inputs = ["train.sh", { from: "start", to: "data/start" }];
  user.write({ "train.sh": TRAIN, start: "seed" });
  const path = user.path(user.task(name, "sh train.sh", { inputs, budget: 1, ...fields }));
  const when = (what: string, holds: (run: Shown) => unknown, at = user): Promise<Shown> =>
    until(what, async () => (await at.json<Shown[]>("list")).find((run) => run.name === name && holds(run)), {
      intervalMs: 2_000,
    });
  const funds = (): Promise<bigint> =>
    market.funds(key.account.address).then(({ free, tokens }) => free + tokens);
  /** It asks only the chain, so no machine of the user does anything meanwhile. */
  const untilControllerEnds = (): Promise<unknown> =>
    until(
      "the controller's end",
      async () => (await market.runs(key.account.address))[0]?.state === "completed",
      { intervalMs: 1_000 },
    );
  return { consumer, user, path, market, when, funds, untilControllerEnds };
}
