/** Runs a command on the stand-in driver: `node main.ts '{"hasToolkit": true}' nvidia-smi`. The JSON is a `StandInDriver`. */
import { useStandInDriver } from "./stand-in.ts";

const [driver = "{}", ...command] = process.argv.slice(2);
await useStandInDriver(JSON.parse(driver));
if (command.length > 0)
  (process as Required<typeof process>).execve("/usr/bin/env", ["env", ...command], process.env);
