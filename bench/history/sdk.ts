import type { NodeDekuper } from "@dekuper/client/node";
import { connectAs, type History } from "./accounts.ts";
import type { Probe } from "./probe.ts";

const CALLS: Readonly<Record<string, (dekuper: NodeDekuper, history: History) => Promise<unknown>>> = {
  "list()": (dekuper) => dekuper.list(),
  "attach('small').overview()": async (dekuper) => (await dekuper.attach("small")).overview(),
  "attach(RUN).details()": async (dekuper, { real }) => (await dekuper.attach(real.id)).details(),
  "attach(RUN).metrics()": async (dekuper, { real }) => (await dekuper.attach(real.id)).metrics(),
  "plan('task.yaml')": (dekuper, { project }) => dekuper.plan(project.path("task.yaml")),
  "run('task.yaml').result()": async (dekuper, { project }) =>
    (await dekuper.run(project.path("task.yaml"))).result(),
};

/** Each call is timed with a `connect` and a `close` of its own, in this process. */
export const SDK_PROBES: readonly Probe[] = Object.entries(CALLS).map(([name, call]) => ({
  label: `SDK: \`${name}\``,
  measure: async (history) => {
    const [startedAt, before] = [performance.now(), process.cpuUsage()];
    {
      await using dekuper = await connectAs(history);
      await call(dekuper, history);
    }
    const { user, system } = process.cpuUsage(before);
    return { wall: performance.now() - startedAt, cpu: (user + system) / 1000 };
  },
}));
