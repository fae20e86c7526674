import { join } from "node:path";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";

/** Runs a command of the program in `oci/`, whose main.go lists them. Returns what it prints. Throws `RegistryError`. */
export type Oci = (args: readonly string[], input?: object) => Promise<string>;

const EXIT_DENIED = 3;

export class RegistryError extends Error {
  /** Whether the registry has answered, and wants another login. */
  readonly isDenied: boolean;

  constructor(message: string, isDenied: boolean) {
    super(message);
    this.isDenied = isDenied;
  }
}

/** Builds that program, or finds it in Go's cache. */
export async function buildOci(): Promise<Oci> {
  const env = { ...process.env, CGO_ENABLED: "0", GOFLAGS: "-trimpath -buildvcs=false", GOWORK: "off" };
  const cwd = join(import.meta.dirname, "oci");
  const program = (await runCommand("go", ["tool", "-n", "oci"], { cwd, env })).trim();
  return (args, input) =>
    runCommand(program, args, { input: JSON.stringify(input) }).catch(({ message, details }) => {
      throw new RegistryError(details?.said || message, details?.exitCode === EXIT_DENIED);
    });
}
