/** Adds the npm packages that the app's build needs, if set-up has installed only the market's. A market may run meanwhile. */
import { exitWith, toSetupError } from "../packages/machine/messages.mjs";
import { provideNpm } from "../packages/machine/newer-npm.mjs";
import { addPackages } from "../packages/machine/npm.mjs";

await provideNpm()
  .then(() => addPackages(process.execPath, "app"))
  .catch((thrown) => exitWith(toSetupError(thrown)));
