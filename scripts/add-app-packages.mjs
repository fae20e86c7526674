/** Adds the npm packages that the app's build needs, if set-up has installed only the market's. A market may run meanwhile. */
import { exitWith, toSetupError } from "../cli/bin/launcher/messages.mjs";
import { provideNpm } from "../cli/bin/launcher/newer-npm.mjs";
import { addPackages } from "../packages/machine/npm.mjs";

await provideNpm()
  .then(() => addPackages(process.execPath, "app"))
  .catch((thrown) => exitWith(toSetupError(thrown)));
