import { DekuperError } from "@dekuper/protocol";

/** The daemon is a package of its own, and the other two exist only in a clone. */
const IF_MISSING = {
  "@dekuper/node": {
    message: "To run a node, install the package @dekuper/node too.",
    hint: "Clone Dekuper's repository, and there run `npm run pack` and `npm install --global ./dist/*.tgz`.",
  },
  "@dekuper/lab": {
    message: "A lab's founder and workstations need Dekuper's repository.",
    hint: "Clone it, and run this command there as `npm run dekuper -- …`. Members need no clone.",
  },
  "@dekuper/devnet": {
    message: "Only Dekuper's repository can start a local market.",
    hint: "Clone it and run `npm start` there. This command then finds the market by itself.",
  },
} as const;

type OptionalPackage = keyof typeof IF_MISSING;

export function isInstalled(name: OptionalPackage): boolean {
  try {
    import.meta.resolve(name);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ERR_MODULE_NOT_FOUND") return false;
    throw error;
  }
}

/** Throws `PART_MISSING`. The bundle may have a package's code, but its programs and other files come only with the package. */
export function requirePackage(name: OptionalPackage): void {
  const { message, hint } = IF_MISSING[name];
  if (!isInstalled(name)) throw new DekuperError("PART_MISSING", message, { hint });
}
