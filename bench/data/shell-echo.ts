import { stopRun } from "@dekuper/client";
import { locateWorker } from "../../packages/client/src/model/run.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { quantile } from "../report.ts";

const KEYS = 200;
/** The keys before these fill caches and do not count. */
const WARM_UP = 20;
const QUIET_MS = 500;

/** Measures how long a key's echo takes in a task's shell: the median, milliseconds. */
export async function measureEcho(network: TestMarket): Promise<number> {
  const { market, links } = network.session;
  const run = await network.start({ script: "echo begun; sleep 600" });
  await network.untilLogged(run, "begun");
  const terminal = { columns: 500, rows: 24, type: "xterm" };
  const { node, ...worker } = locateWorker(run, 0, 1);
  const shell = await links.shell(node, { ...worker, command: [], terminal });
  let onEcho: () => void = () => undefined;
  const reading = (async () => {
    for await (const _ of shell.pieces()) onEcho();
  })().catch(() => undefined); // it is closed below
  await new Promise((resolve) => setTimeout(resolve, QUIET_MS)); // the shell writes its prompt
  const times: number[] = [];
  for (let key = 0; key < KEYS; key++) {
    const begun = performance.now();
    const echo = new Promise<void>((resolve) => {
      onEcho = resolve;
    });
    await shell.write(Buffer.from("x"));
    await echo;
    if (key >= WARM_UP) times.push(performance.now() - begun);
  }
  shell.close();
  await reading;
  await stopRun({ market, links, run });
  return quantile(times, 0.5);
}
