import { runController } from "@dekuper/client/node/internal/controller";
import type { Handler } from "../../context/handler.ts";

/**
 * `dekuper control`: supervises managed runs from inside a controller's pod. It logs the supervisor's events, but not the
 * output of the runs.
 */
export const control: Handler = async (context) => {
  const { out, env, signal } = context;
  const { network } = await context.findNetwork();
  const last = new Map<string, string>();
  const tell = (name: string, words: string): void => {
    if (last.get(name) !== words) out.tell(`${new Date().toISOString()} ${name}: ${words}`);
    last.set(name, words);
  };
  await runController({
    network,
    env,
    signal,
    onEvent: (name, event) => {
      if (event.kind === "phase") tell(name, event.phase);
      else if (event.kind === "activity") tell(name, event.doing);
      else if (event.kind === "checkpoint") tell(name, "has a copy of the checkpoint");
      else if ("words" in event) tell(name, event.words);
    },
  });
  return { json: {}, print: () => out.tell("The controller has ended.") };
};
