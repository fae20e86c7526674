/** The project of the tests of roles: a trainer that asks its servers who they are. */

import type { Hex } from "viem";
import type { TestMarket } from "../kit/market.ts";
import { GO, smallTask, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

/** Logs each new answer of a server, and counts its own starts in its checkpoint. It ends when the test releases it. */
const TRAINER = `
echo x >> $CHECKPOINT_DIR/starts
echo "trainer, start $(wc -l < $CHECKPOINT_DIR/starts), has $(ls *.txt | xargs) and \${TRAINER_SECRET:-nothing} \${SERVER_SECRET:-nothing}"
seen=\${TMPDIR:-/tmp}/seen; : > $seen
until [ -e ${GO} ]; do
  for name in server-0 server-1 server-2; do
    said=$(wget -q -T 2 -t 1 -O - http://$name:8000/who 2>/dev/null) && ! grep -qxF "$said" $seen && echo "$said" | tee -a $seen
  done
  sleep 0.5
done
echo trained > $DEKUPER_OUTPUT_DIR/model`;

const SERVER = `
echo x >> $CHECKPOINT_DIR/starts
echo "$DEKUPER_ROLE-$DEKUPER_REPLICA, start $(wc -l < $CHECKPOINT_DIR/starts), has $(ls *.txt | xargs) and \${TRAINER_SECRET:-nothing} \${SERVER_SECRET:-nothing}, in $DEKUPER_TASK_ID" > who
command -v httpd > /dev/null && exec httpd -f -p 8000
exec python3 -m http.server 8000 2> /dev/null`;

export interface ShownMember {
  readonly name: string;
  readonly member: string;
  readonly phase: string;
  readonly cost: string;
  readonly end: { readonly kind: string } | null;
  readonly taskId: Hex;
}

/** A task with roles, as `show` prints it. */
export interface ShownGroup {
  readonly isActive: boolean;
  readonly cost: string;
  readonly budget: string | null;
  readonly folder: string;
  readonly end: { readonly kind: string } | null;
  readonly members: readonly ShownMember[];
}

/** `isActive` is not enough: a node ends the billing before the supervisor has recorded each member's end. */
const hasEnded = ({ isActive, members }: ShownGroup): boolean =>
  !isActive && members.every(({ phase }) => phase === "ended");

interface GroupFields extends TaskFields {
  readonly trainer?: object;
  readonly server?: object;
}

/** Makes a consumer whose project has the task file NAME.yaml. */
export async function aGroup(
  network: TestMarket,
  name: string,
  { trainer, server, ...fields }: GroupFields = {},
) {
  const consumer = await network.consumer();
  const user = consumer.user.with({ env: { TRAINER_SECRET: "tiger", SERVER_SECRET: "salmon" } });
  const { command: _, ...shared } = smallTask(name, "", fields);
  const roles = {
    trainer: { command: TRAINER, inputs: ["trainer.txt"], env: ["TRAINER_SECRET"], ...trainer },
    server: { command: SERVER, inputs: ["server.txt"], env: ["SERVER_SECRET"], replicas: "1-1", ...server },
  };
  const path = `${name}.yaml`;
  user.write({ "trainer.txt": "t", "server.txt": "s" });
  user.writeTask(path, { ...shared, roles });
  const { market, key } = consumer.session;
  const show = (): Promise<ShownGroup> => user.json<ShownGroup>("show", name);
  return {
    consumer,
    user,
    path,
    show,
    /** The account's own orders on the chain, newest first. */
    orders: () => market.runs(key.account.address),
    funds: () => market.funds(key.account.address).then(({ free, tokens }) => free + tokens),
    untilSeen: (pattern: RegExp) => user.untilLogged(`${name}-trainer`, pattern),
    untilEnded: () =>
      until(`the end of ${name}`, () => show().then((group) => (hasEnded(group) ? group : undefined)), {
        intervalMs: 2_000,
      }),
  };
}
