/** Both ends of a standby's socket for its tests: `listen PLACE`, and `run PLACE ACT`, which prints `alone` if nobody serves it. */
import { once } from "node:events";
import { Socket } from "node:net";
import { createInterface } from "node:readline/promises";
import { styleText } from "node:util";
import type { CallerProcess } from "../../src/standby/caller.ts";
import { StandbyServer } from "../../src/standby/listener.ts";

const [role, place = "", act = "", ...flags] = process.argv.slice(2);

const ACTS: Readonly<Record<string, (caller: CallerProcess) => Promise<number>>> = {
  tell: async ({ stdout, stderr }) => {
    stdout.write(JSON.stringify([process.env.WORD, process.env.OF_STANDBY, stdout.isTTY]));
    stderr.write(Buffer.from("ü"));
    return 3;
  },
  wait: async (caller) => {
    caller.stdout.write("waiting");
    await once(caller, "SIGINT");
    return 130;
  },
  flood: async ({ stdout }) => {
    for (let mib = 0; mib < 16; mib++) {
      stdout.write(Buffer.alloc(2 ** 20, mib));
      if (stdout.writableNeedDrain) await once(stdout, "drain");
    }
    return 0;
  },
  pipe: async ({ stdout }) => {
    const writing = setInterval(() => stdout.write("more\n"), 10);
    const [{ code }] = await once(stdout, "error");
    clearInterval(writing);
    return code === "EPIPE" ? 7 : 1;
  },
  ask: async (caller) => {
    const { stdin, stdout, stderr } = caller;
    const prompt = createInterface({ input: stdin, output: stderr });
    prompt.on("SIGINT", () => process.kill(process.pid, "SIGINT"));
    const answer = await Promise.race([prompt.question("Hire? "), once(caller, "SIGINT").then(() => "^C")]);
    prompt.close();
    stdout.write(styleText("red", `${answer} at ${stdout.columns}`, { stream: stdout }));
    return 0;
  },
};

if (role === "listen") {
  const listener = new StandbyServer(JSON.parse(place), {
    isReady: () => true,
    run: async ([, , , name = ""], caller) => {
      console.log(name);
      return (await ACTS[name]?.(caller)) ?? 2;
    },
    goesOn: () => true,
  });
  await listener.listen();
  console.log("listening");
} else {
  // The launcher gives a silent standby up after a second. Only a test of that lets its clock run.
  if (process.env.GIVES_UP === undefined)
    Socket.prototype.setTimeout = function (this: Socket) {
      return this;
    };
  const { runInStandby } = await import(new URL("../../bin/launcher/standby.mjs", import.meta.url).href);
  const code = await runInStandby(JSON.parse(place), ["node", "dekuper", role, act, ...flags]);
  if (code === undefined) console.log("alone");
  process.exitCode = code;
}
