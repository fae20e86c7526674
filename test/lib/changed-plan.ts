/**
 * Decides what `npm test -- --changed` runs. Tests are chosen by folder, because through the packages' index files nearly every test
 * imports nearly every module. The suites that reach a change in that way are only named.
 */
import { posix } from "node:path";
import type { Changes } from "./changes.ts";
import { foldersOf, isWithin } from "./checkout.ts";
import { type Dependencies, isTestCode } from "./dependencies.ts";
import { testsMirroring } from "./mirror.ts";
import { isModule } from "./references.ts";
import { type Suite, startsClusters } from "./suite.ts";
import { withFiles } from "./test-files.ts";

export interface ChangedPlan {
  /** Types and linters. */
  readonly checks: readonly Suite[];
  /** Suites that are cut down to the tests near the change. */
  readonly tests: readonly Suite[];
  /** The suites that the change touches, and that do not run in full. */
  readonly remaining: readonly Suite[];
}

/** The functions of `devnet/` through which every chain and cluster starts. */
export const LAUNCHERS = [
  "anvil",
  "startChain",
  "startGeth",
  "startCluster",
  "startLightCluster",
  "startNetwork",
];
const LAUNCHING_PACKAGES = ["hardhat", "playwright-core"];

export function planFor(changes: Changes, suites: readonly Suite[], dependencies: Dependencies): ChangedPlan {
  const changed = [...changes.present, ...changes.deleted];
  const testSuites = suites.filter(({ forChanges }) => forChanges === undefined);
  const allTests = testSuites.flatMap(({ files = [] }) => files);
  const inFolders = new Set(changed.flatMap((file) => testsOfFolder(file, allTests, dependencies)));
  const chosen = new Set<string>();
  const tests = testSuites.filter(mayBeLight).flatMap((suite) => {
    const files = (suite.files ?? []).filter(
      (test) =>
        !chosen.has(test) &&
        (inFolders.has(test) || usesDirectly(test, changed, dependencies)) &&
        !startsServices(test, dependencies),
    );
    for (const test of files) chosen.add(test);
    return files.length === 0 ? [] : [withFiles(suite, files)];
  });
  const checks = suites.flatMap((suite) => {
    const narrowed = suite.forChanges?.(changes);
    return narrowed ? [{ ...suite, ...narrowed }] : [];
  });
  const remaining = testSuites.filter((suite) => {
    if (suite.files?.every((test) => chosen.has(test))) return false;
    const inputs = dependencies.testedBy(suite.tier === "slow" ? suite : { ...suite, subject: undefined });
    return changed.some((file) => inputs.has(file));
  });
  return { checks, tests, remaining };
}

/** Hardhat runs its tests on a chain of its own. Unit tests are in the CI tier only for the cost of their whole suite. */
function mayBeLight(suite: Suite): boolean {
  const { tier = "quick", group, counts } = suite;
  return (
    (tier === "quick" || (tier === "ci" && group === "units")) && counts !== "mocha" && !startsClusters(suite)
  );
}

/** Whether the test or one of its helpers imports something that starts a chain, a browser or a cluster. */
export function startsServices(test: string, dependencies: Dependencies): boolean {
  return [...dependencies.helpersOf(test)].some((file) => {
    const { importedNames = [], packages = [] } = dependencies.files.get(file)?.references ?? {};
    return (
      importedNames.some((name) => LAUNCHERS.includes(name)) ||
      packages.some((name) => LAUNCHING_PACKAGES.includes(name))
    );
  });
}

function testsOfFolder(
  file: string,
  tests: readonly string[],
  dependencies: Dependencies,
): readonly string[] {
  if (file.endsWith(".md")) return [];
  const goTests = tests.filter((test) => test.endsWith(".go"));
  if (/\/go\.(mod|sum)$/.test(file)) return goTests.filter((test) => isWithin(test, posix.dirname(file)));
  // Embedded files and test data may lie below their Go package.
  for (const folder of foldersOf(file)) {
    const ofPackage = goTests.filter((test) => posix.dirname(test) === folder);
    if (ofPackage.length > 0) return ofPackage;
  }
  return isTestCode(file) ? [] : testsMirroring(file, tests, dependencies.workspaces);
}

/** Whether a changed file is the test, one of its helpers, data that they read, or a module that the test itself imports. */
function usesDirectly(test: string, changed: readonly string[], dependencies: Dependencies): boolean {
  return [...dependencies.helpersOf(test)].some((user) => {
    const { paths = [], mentions = [] } = dependencies.files.get(user)?.references ?? {};
    return changed.some((file) => {
      if (file === user) return true;
      if (isModule(file) && dependencies.isProduct(file))
        return user === test && imports(test, file, dependencies);
      // Many tests share a helper that knows a folder of the product, and few of them use it.
      const countsFolders = isTestCode(file) || (user === test && isModule(test));
      return [...paths, ...mentions].some(
        (path) =>
          path === file ||
          (countsFolders && !/\.(go|tsx?)$/.test(file) && path !== "." && isWithin(file, path)),
      );
    });
  });
}

/** Whether a test imports a module by its path, or one of the module's exports through an index file. */
function imports(test: string, module: string, dependencies: Dependencies): boolean {
  const { paths = [], importedNames = [] } = dependencies.files.get(test)?.references ?? {};
  const { exportedNames = [] } = dependencies.files.get(module)?.references ?? {};
  if (paths.includes(module)) return true;
  const sharesName = exportedNames.some((name) => importedNames.includes(name));
  return sharesName && dependencies.knownInputsOf({ files: [test] }).has(module);
}
