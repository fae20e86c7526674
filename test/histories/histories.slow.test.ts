/** One history at real daemons, which the four clients go through side by side. They must agree. The simulation has the variants. */

import assert from "node:assert/strict";
import { after, it } from "node:test";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { openAppMarket } from "../../frontend/test/app-market.ts";
import { openTab } from "../../frontend/test/task-path.ts";
import { drain } from "../kit/faults.ts";
import { until } from "../kit/until.ts";
import { App } from "./app-client.ts";
import { type Client, Command, NAME, Python, Sdk } from "./clients.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = await openAppMarket(stack, { mode: "light", providers: 2 }, [
  { provider: "Cheap", region: "Halle", rates: { gpuHour: "1", vCpuHour: "0.04" } },
  { provider: "Dear", region: "Oslo", rates: { gpuHour: "3", vCpuHour: "0.05" } },
]);
const { fixture } = market;
const [cheap, dear] = market.providers as [LocalProvider, LocalProvider];

/** Notes each of its starts, and ends only when the test lets it, also after SIGTERM. So each phase lasts until all have seen it. */
const TASK = {
  name: NAME,
  template: "batch",
  command: `trap 'echo $step > $CHECKPOINT_DIR/step; touch /tmp/.dekuper-told' TERM
step=$(cat $CHECKPOINT_DIR/step 2>/dev/null || echo 0)
touch /output/starts; n=$(($(wc -l < /output/starts) + 1))
echo "start $n" >> /output/starts; echo $n > $CHECKPOINT_DIR/n; touch /tmp/.dekuper-start-$n
until [ -e /tmp/.dekuper-go ]; do step=$((step + 1)); echo "step $step"; sleep 1 || true; done
rm /tmp/.dekuper-go /tmp/.dekuper-start-$n`,
  grace: "2m",
  rate: 1,
  resources: { memory: "64Mi", storage: "64Mi", duration: "30m" },
};

const POLLING = { intervalMs: 1_000 };

const ordersOf = ({ consumer: { session } }: Client) => session.market.runs(session.key.account.address);

/** Repeats a script in the newest pod of a client until it succeeds. */
async function inPod(client: Client, script: string): Promise<void> {
  const succeeds = async (): Promise<boolean> => {
    const lease = (await ordersOf(client))[0]?.leases[0] ?? assert.fail();
    const request = { taskId: lease.taskId, index: 0, rank: 0, command: ["sh", "-c", script] };
    const shell = await client.consumer.session.links.shell(lease.node, request);
    for await (const piece of shell.pieces()) {
      if (!("exitCode" in piece)) continue;
      await shell.close();
      return piece.exitCode === 0;
    }
    return false;
  };
  await until(`${script} in the pod of the ${client.name}`, () => succeeds().catch(() => false), POLLING);
}

/** The four clients, each with an account of its own. Python is asked last, because each of its calls starts two programs. */
async function openClients() {
  const app = stack.use(await App.open(market));
  const clients: Client[] = [app];
  for (const Kind of [Command, Sdk, Python]) clients.push(stack.use(new Kind(await fixture.consumer())));
  const all = <Value>(work: (client: Client) => Promise<Value>) => Promise.all(clients.map(work));
  const phase = async (wanted: string): Promise<void> => {
    for (const client of clients)
      await until(`${wanted} in the ${client.name}`, async () => (await client.phase()) === wanted, POLLING);
  };
  const agree = async (ask: (client: Client) => Promise<unknown>, wanted: unknown): Promise<void> =>
    assert.deepEqual(
      Object.fromEntries(await all(async (client) => [client.name, await ask(client)])),
      Object.fromEntries(clients.map(({ name }) => [name, wanted])),
    );
  return {
    ...{ app, all, phase, agree },
    async running(start: number): Promise<void> {
      await all((client) => inPod(client, `test -e /tmp/.dekuper-start-${start}`));
      await phase("running");
    },
    async letGo(condition = "true"): Promise<void> {
      await all((client) => inPod(client, condition));
      // The pod may end before its shell answers.
      await all((client) =>
        inPod(client, "trap '' HUP; (sleep 1; touch /tmp/.dekuper-go) >/dev/null 2>&1 &"),
      );
    },
    async ended(kind: string, starts: string): Promise<void> {
      await agree((client) => client.result(), [kind, starts]);
      await phase("ended");
    },
    /** Checks on the chain that nothing is paid any more, and at which providers the orders were. */
    async paid(...providers: LocalProvider[]): Promise<void> {
      await all((client) =>
        until("the end of the pay", async () =>
          (await ordersOf(client)).every(({ state }) => state !== "running"),
        ),
      );
      await agree(
        async (client) => (await ordersOf(client)).map(({ leases }) => leases[0]?.node).reverse(),
        providers.map(({ operator }) => operator.address),
      );
    },
  };
}

it("the command, the SDK, Python and the app", async (t) => {
  const clients = await openClients();
  // Dear must drain for Cheap to be sure of an order, since a search passes over a slow node.
  const dearsDrain = await drain(dear);

  await t.test("wait for a free provider, and order once", async () => {
    {
      await using _cheap = await drain(cheap);
      await clients.all((client) => client.run(TASK));
      await clients.phase("waiting");
    }
    await clients.running(1);
  });

  await t.test("stop the run, and resume it", async () => {
    const stopped = clients.all((client) => client.stop());
    await clients.phase("stopping");
    await clients.letGo("test -e /tmp/.dekuper-told");
    await stopped;
    await clients.ended("stopped", "start 1\n");
    await clients.paid(cheap);
    await clients.all((client) => client.run(TASK, { resume: true }));
    await clients.running(2);
  });

  await t.test(
    "extend it, lose its supervisor, and move it with its time when the provider drains",
    async () => {
      await dearsDrain[Symbol.asyncDispose]();
      await clients.all((client) => client.extend());
      await clients.all((client) => client.crash());
      await using _cheap = await drain(cheap);
      await clients.phase("moving");
      await clients.letGo("test -e /tmp/.dekuper-told");
      await clients.app.page
        .getByText(/has moved from Cheap to Dear, with its checkpoint/)
        .first()
        .waitFor();
      await clients.running(3);
      await clients.agree(async (client) => ((await ordersOf(client))[0]?.order.duration ?? 0) > 3600, true);
      await clients.letGo();
      await clients.ended("succeeded", "start 1\nstart 2\nstart 3\n");
      await clients.paid(cheap, cheap, dear);
    },
  );

  await t.test("and the app shows what the move has cost", async () => {
    await openTab(clients.app.page, "Details");
    const goodput = clients.app.page.getByRole("region", { name: "Goodput" });
    await goodput.getByText(/\d+ % of the paid time made new steps/).waitFor();
    await goodput.getByText(/ moving/).waitFor();
  });
});
